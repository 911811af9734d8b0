package rowevent

const (
	// storeBlock is the size in bytes of the blocks that an imageStore allocates.
	storeBlock = 256 << 10
	// imageOverhead is the memory in bytes that a netChange needs to keep track of one row image,
	// in addition to the image itself.
	imageOverhead = 40
)

// imageStore packs many row images into large blocks, which avoids an allocation and a pointer for
// each image.
type imageStore struct {
	blocks [][]byte // blocks[:used] hold images; the rest are kept for reuse
	used   int
	size   int // memory used by the images, including overhead
}

// imageRef locates an image in an imageStore.
type imageRef struct{ block, from, to int32 }

func (s *imageStore) add(image []byte) imageRef {
	for s.used == 0 || len(s.blocks[s.used-1])+len(image) > cap(s.blocks[s.used-1]) {
		if s.used == len(s.blocks) {
			s.blocks = append(s.blocks, make([]byte, 0, max(storeBlock, len(image))))
		}
		if s.used > 0 { // count the unused remainder of the previous block
			s.size += cap(s.blocks[s.used-1]) - len(s.blocks[s.used-1])
		}
		s.blocks[s.used] = s.blocks[s.used][:0]
		s.used++
	}
	b := &s.blocks[s.used-1]
	*b = append(*b, image...)
	s.size += len(image) + imageOverhead
	return imageRef{int32(s.used - 1), int32(len(*b) - len(image)), int32(len(*b))}
}

func (s *imageStore) get(r imageRef) []byte { return s.blocks[r.block][r.from:r.to] }

// reset discards the images. It keeps some blocks for reuse, up to the given total size in bytes.
func (s *imageStore) reset(keep int) {
	for i, b := range s.blocks {
		if keep -= cap(b); keep < 0 || cap(b) > storeBlock {
			clear(s.blocks[i:])
			s.blocks = s.blocks[:i]
			break
		}
	}
	s.used, s.size = 0, 0
}
