package charset

import (
	"errors"
	"slices"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"
)

// These are the character sets that golang.org/x/text lacks. Their mappings match MySQL's CONVERT
// function.
var (
	dec8 = withUpperHalf("\u0080\u0081\u0082\u0083\u0084\u0085\u0086\u0087\u0088\u0089\u008a\u008b\u008c\u008d\u008e\u008f" +
		"\u0090\u0091\u0092\u0093\u0094\u0095\u0096\u0097\u0098\u0099\u009a\u009b\u009c\u009d\u009e\u009f" +
		"\u00a0¡¢£\ufffd¥\ufffd§¤©ª«\ufffd\ufffd\ufffd\ufffd°±²³\ufffdµ¶·\ufffd¹º»¼½\ufffd¿" +
		"ÀÁÂÃÄÅÆÇÈÉÊËÌÍÎÏ\ufffdÑÒÓÔÕÖŒØÙÚÛÜŸ\ufffdß" +
		"àáâãäåæçèéêëìíîï\ufffdñòóôõöœøùúûüÿ\ufffd\ufffd")
	hp8 = withUpperHalf("\u0080\u0081\u0082\u0083\u0084\u0085\u0086\u0087\u0088\u0089\u008a\u008b\u008c\u008d\u008e\u008f" +
		"\u0090\u0091\u0092\u0093\u0094\u0095\u0096\u0097\u0098\u0099\u009a\u009b\u009c\u009d\u009e\u009f" +
		"\u00a0ÀÂÈÊËÎÏ´ˋˆ¨˜ÙÛ₤¯Ýý°ÇçÑñ¡¿¤£¥§ƒ¢" +
		"âêôûáéóúàèòùäëöüÅîØÆåíøæÄìÖÜÉïßÔ" +
		"ÁÃãÐðÍÌÓÒÕõŠšÚŸÿÞþ·µ¶¾—¼½ªº«■»±\ufffd")
	armscii8 = withUpperHalf("\u0080\u0081\u0082\u0083\u0084\u0085\u0086\u0087\u0088\u0089\u008a\u008b\u008c\u008d\u008e\u008f" +
		"\u0090\u0091\u0092\u0093\u0094\u0095\u0096\u0097\u0098\u0099\u009a\u009b\u009c\u009d\u009e\u009f" +
		"\u00a0❁§։)(»«—.՝,-՟…՜՛՞ԱաԲբԳգԴդԵեԶզԷէ" +
		"ԸըԹթԺժԻիԼլԽխԾծԿկՀհՁձՂղՃճՄմՅյՆնՇշ" +
		"ՈոՉչՊպՋջՌռՍսՎվՏտՐրՑցՒւՓփՔքՕօՖֆ’'")
	geostd8 = withUpperHalf("€\ufffd‚\ufffd„…†‡\ufffd‰\ufffd‹\ufffd\ufffd\ufffd\ufffd\ufffd‘’“”•–—\ufffd\ufffd\ufffd›\ufffd\ufffd\ufffd\ufffd" +
		"\u00a0¡¢£¤¥¦§¨©ª«¬\u00ad®¯°±²³´µ¶·¸¹º»¼½¾¿" +
		"აბგდევზჱთიკლმნჲოპჟრსტჳუფქღყშჩცძწ" +
		"ჭხჴჯჰჵ\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd" +
		"\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd\ufffd№\ufffd\ufffd")
	keybcs2 = withUpperHalf("ČüéďäĎŤčěĚĹÍľĺÄÁÉžŽôöÓůÚýÖÜŠĽÝŘť" +
		"áíóúňŇŮÔšřŕŔ¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐" +
		"└┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀" +
		"αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u00a0")
	macce = withUpperHalf("ÄĀāÉĄÖÜáąČäčĆćéŹźĎíďĒēĖóėôöõúĚěü" +
		"†°Ę£§•¶ß®©™ę¨≠ģĮįĪ≤≥īĶ∂∑łĻļĽľĹĺŅ" +
		"ņŃ¬√ńŇ∆«»…\u00a0ňŐÕőŌ–—“”‘’÷◊ōŔŕŘ‹›řŖ" +
		"ŗŠ‚„šŚśÁŤťÍŽžŪÓÔūŮÚůŰűŲųÝýķŻŁżĢˇ")
	swe7 = func() *singleByte {
		s := withUpperHalf("")
		for i, r := range []rune("ÉÄÖÅÜéäöåü") {
			s["@[\\]^`{|}~"[i]] = r
		}
		return s
	}()
)

// singleByte is an encoding.Encoding that maps each byte to a character. Unassigned bytes map to
// utf8.RuneError.
type singleByte [256]rune

func withUpperHalf(characters string) *singleByte {
	var s singleByte
	for b := range s {
		s[b] = utf8.RuneError
		if b < utf8.RuneSelf {
			s[b] = rune(b)
		}
	}
	copy(s[utf8.RuneSelf:], []rune(characters))
	return &s
}

var errUnmapped = errors.New("the character set lacks a character")

func (s *singleByte) NewDecoder() *encoding.Decoder {
	return &encoding.Decoder{Transformer: byCharacter(func(dst, src []byte, _ bool) (int, int, error) {
		return utf8.EncodeRune(dst, s[src[0]]), 1, nil
	})}
}

// NewEncoder returns an encoder that leaves all ASCII characters unchanged. This applies even to
// swe7, which uses the codes of some ASCII punctuation characters for letters. MySQL's lexer reads
// these codes as punctuation anyway.
func (s *singleByte) NewEncoder() *encoding.Encoder {
	return &encoding.Encoder{Transformer: byCharacter(func(dst, src []byte, atEOF bool) (int, int, error) {
		if !atEOF && !utf8.FullRune(src) {
			return 0, 0, transform.ErrShortSrc
		}
		r, size := utf8.DecodeRune(src)
		b := int(r)
		if r >= utf8.RuneSelf {
			b = slices.Index(s[:], r)
		}
		if b < 0 || r == utf8.RuneError {
			return 0, 0, errUnmapped
		}
		dst[0] = byte(b)
		return 1, size, nil
	})}
}

// byCharacter turns a function that converts only the first character of src into a
// transform.Transformer.
type byCharacter func(dst, src []byte, atEOF bool) (written, read int, err error)

func (byCharacter) Reset() {}

func (convert byCharacter) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	for read < len(src) && err == nil {
		if len(dst)-written < utf8.UTFMax {
			return written, read, transform.ErrShortDst
		}
		var w, r int
		w, r, err = convert(dst[written:], src[read:], atEOF)
		written, read = written+w, read+r
	}
	return written, read, err
}

// IsSwe7 reports whether a collation belongs to the character set swe7, which has letters in place
// of some ASCII punctuation.
func IsSwe7(collation uint16) bool { return characterSets[collation] == encoding.Encoding(swe7) }
