package staging

// MinBufferPool is the size of the smallest buffer pool that a server on a copy needs.
const MinBufferPool = 64 << 20

// BufferPool returns the size of the buffer pool for a server on a copy: a quarter of the memory that the pool of
// the node's own server leaves, but no more than that pool. A memory of 0 is unknown.
func BufferPool(ownPool, memory int64) int64 {
	return min(ownPool, max((memory-ownPool)/4>>20<<20, MinBufferPool))
}
