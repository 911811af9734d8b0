package table

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Checksum identifies a version of the row checksum algorithm. Only checksums of the same version
// are comparable, so the algorithm of a version must never change.
type Checksum int

const (
	// ChecksumCRC32 is the oldest version. Backups of early releases have such checksums.
	// It cannot detect three kinds of difference: different low digits in floating-point numbers,
	// different types inside JSON documents, and text that has moved from one column to the next.
	ChecksumCRC32 Checksum = iota
	// ChecksumSHA256 is the first 64 bits of a SHA-256 over all values and their boundaries.
	ChecksumSHA256
	// ChecksumSHA256Raw covers the same data as ChecksumSHA256, but is cheaper: it hashes a string
	// as its length and raw bytes instead of hexadecimal digits.
	ChecksumSHA256Raw

	// LatestChecksum is the newest version that this release computes.
	LatestChecksum = ChecksumSHA256Raw
)

// Size returns the length of a row's checksum in bytes.
func (v Checksum) Size() int {
	if v == ChecksumCRC32 {
		return 4
	}
	return 8
}

// RowChecksum returns the SQL expression for the checksum of a row, an unsigned integer.
func (d Definition) RowChecksum(version Checksum) string {
	if version == ChecksumCRC32 {
		return d.rowCRC32()
	}
	// ChecksumSHA256Raw uses CONCAT_WS, which skips NULL values. That is unambiguous: a NULL adds
	// nothing to the hashed text, whereas every other value adds at least one character.
	concat := "CONCAT_WS"
	field := "%s, ','"
	parts := []string{"_binary''"}
	if version == ChecksumSHA256 {
		concat = "CONCAT"
		field = "COALESCE(%s, 'N'), ','"
		parts = []string{"''"}
	}
	for _, c := range d.Stored() {
		for _, part := range d.checksummed(c, version) {
			parts = append(parts, fmt.Sprintf(field, part))
		}
	}
	return "CAST(CONV(LEFT(SHA2(" + concat + "(" + strings.Join(parts, ", ") + "), 256), 16), 16, 10) AS UNSIGNED)"
}

// checksummed returns the SQL string expressions that represent a column in the row checksum.
// RowChecksum joins the strings with commas. Each string either contains no comma or is preceded by
// its length, so the boundaries are unambiguous. Large values are hashed separately, because the
// result of CONCAT is limited by max_allowed_packet.
func (d Definition) checksummed(c Column, version Checksum) []string {
	name, raw := sqltext.Name(c.Name), version == ChecksumSHA256Raw
	switch class := c.class(); {
	case class == classText, class == classBlob, class == classOpaque:
		return []string{"SHA2(" + name + ", 256)"}
	case class == classJSON:
		return []string{"SHA2(" + name + ", 256)", "SHA2(" + d.jsonTypes(c) + ", 256)"}
	case class == classEnum:
		return []string{c.selected(), "HEX(" + c.label() + ")"}
	case class == classString && raw:
		return []string{"LENGTH(" + name + ")", c.selected()}
	case class == classString, class == classUnknown:
		return []string{"HEX(" + c.selected() + ")"}
	case raw && (class == classNumber || class == classTemporal || class == classTimestamp):
		return []string{name}
	}
	return []string{c.selected()}
}

// label returns the expression for the text of an ENUM or SET value.
func (c Column) label() string { return "CAST(" + sqltext.Name(c.Name) + " AS BINARY)" }

func (d Definition) rowCRC32() string {
	var parts, nulls []string
	for _, c := range d.Stored() {
		format := "CAST(%s AS BINARY)"
		switch c.class() {
		case classText, classBlob, classOpaque, classJSON:
			format = "CRC32(%s)"
		case classBit:
			format = "HEX(%s)"
		case classFloat:
			format = "HEX(CAST(%s AS CHAR))"
		}
		name := sqltext.Name(c.Name)
		parts, nulls = append(parts, fmt.Sprintf(format, name)), append(nulls, "ISNULL("+name+")")
	}
	return "CRC32(CONCAT_WS('#', " + strings.Join(parts, ", ") + ", CONCAT(" + strings.Join(nulls, ", ") + ")))"
}

// Sum combines the checksums of rows regardless of their order.
type Sum struct {
	Rows uint64
	Xor  uint64
	Add  string // sum of the row checksums as a decimal number, which can exceed 64 bits
}

// Sum computes the combined checksum of the selected rows on the server.
func (d Definition) Sum(ctx context.Context, s Session, version Checksum, f Filter) (Sum, error) {
	// LIMIT stops the optimizer from merging the derived table into the outer query, which would
	// compute each checksum three times.
	query := "SELECT COUNT(*), COUNT(c), BIT_XOR(c), COALESCE(SUM(c), 0) FROM (" +
		d.Select(d.RowChecksum(version)+" AS c", f) + " LIMIT 9223372036854775807) x"
	var sum Sum
	var computed uint64
	err := Each(ctx, s, query, f.Args, func(rows *sql.Rows) error { return rows.Scan(&sum.Rows, &computed, &sum.Xor, &sum.Add) })
	if err == nil && computed != sum.Rows {
		err = fmt.Errorf("%w: a row exceeds max_allowed_packet", ErrInexact)
	}
	if err != nil {
		return Sum{}, fmt.Errorf("compute the checksum of %v: %w", d.Name, err)
	}
	return sum, nil
}

// Digest is a hash of a row's values that this package computes in Go. Unlike the checksums that
// the server computes, it does not depend on how a server version prints floating-point numbers.
// Digests are only for immediate comparison, and must not be stored.
type Digest uint64

// Digests calls f for each selected row, with the row and its digest. The row is valid only until f
// returns.
func (d Definition) Digests(ctx context.Context, s Session, filter Filter, f func(Row, Digest)) error {
	columns := d.Stored()
	var labels []string
	for _, c := range columns {
		if c.class() == classEnum {
			labels = append(labels, c.label())
		}
	}
	b := statement{canonical: true}
	return d.Read(ctx, s, filter, func(row Row) error {
		b.text = b.text[:0]
		for i, c := range columns {
			if err := b.value(c, row[i]); err != nil {
				return err
			}
			b.add(",")
		}
		for _, label := range row[len(columns):] {
			b.binary(label)
		}
		hash := sha256.Sum256(b.text)
		f(row[:len(columns)], Digest(binary.BigEndian.Uint64(hash[:])))
		return nil
	}, labels...)
}
