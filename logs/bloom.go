package logs

import (
	"bytes"
	"math/bits"
	"sync"
)

// Each compressed block has a Bloom filter of the n-grams of the text, so that a search can skip the block without
// decompressing. 3-grams serve short words; 5-grams serve numbers and IDs, of which a block has nearly all 3-grams;
// 8-grams serve short numbers between common words. An n-gram sets one bit, and the case of ASCII letters doesn't
// count.
const (
	bloomLog  = 18
	bloomBits = 1 << bloomLog // at most; smaller filters use the low bits of a hash
	maxProbes = 48            // n-grams of one text that a search looks up
)

// gramHash returns the hash of the first n bytes of the little-endian word w.
func gramHash(w uint64, n int) uint32 {
	return uint32(((w | 0x2020202020202020) & (1<<(8*n) - 1)) * 0x9e3779b97f4a7c15 >> (64 - bloomLog))
}

// wordAt returns the first 8 bytes of p, filled up with zeros.
func wordAt(p []byte) uint64 {
	var w [8]byte
	copy(w[:], p)
	return le.Uint64(w[:])
}

// gramHashes returns hashes that are in the filter of any block that contains text.
func gramHashes(text []byte) (hashes []uint32) {
	for _, n := range []int{8, 5, 3} {
		for i := 0; i+n <= len(text) && len(hashes) < maxProbes; i += 1 + len(text)/maxProbes {
			hashes = append(hashes, gramHash(wordAt(text[i:]), n))
		}
	}
	return hashes
}

// bloomTables have a byte for each bit of a filter, which is faster to set.
var bloomTables = sync.Pool{New: func() any { return new([bloomBits]byte) }}

// appendBloom appends the filter of text. Its size is a power of two.
func appendBloom(dst, text []byte) []byte {
	if foldsToASCII(text) {
		return append(dst, 0xff)
	}

	table := bloomTables.Get().(*[bloomBits]byte)
	defer bloomTables.Put(table)

	clear(table[:])
	add := func(w uint64) {
		table[gramHash(w, 3)] = 1
		table[gramHash(w, 5)] = 1
		table[gramHash(w, 8)] = 1
	}

	for ; len(text) >= 11; text = text[4:] {
		add(le.Uint64(text))
		add(le.Uint64(text[1:]))
		add(le.Uint64(text[2:]))
		add(le.Uint64(text[3:]))
	}

	for ; len(text) > 0; text = text[1:] {
		add(wordAt(text))
	}

	start, set := len(dst), 0
	for i := 0; i < bloomBits; i += 8 {
		b := byte(le.Uint64(table[i:]) * 0x0102040810204080 >> 56) // the low bit of each byte
		dst = append(dst, b)
		set = set + bits.OnesCount8(b)
	}

	filter := dst[start:]
	for len(filter) > 8 && 3*set < 8*len(filter)/2 { // halve it while less than a third is set then
		half := len(filter) / 2
		for i, b := range filter[half:] {
			filter[i] |= b
		}
		filter = filter[:half]
	}
	return dst[:start+len(filter)]
}

// foldsToASCII reports whether text has the Kelvin sign or a long s, which (?i)k
// and (?i)s match.
func foldsToASCII(text []byte) bool {
	return bytes.Contains(text, []byte("\u212a")) || bytes.Contains(text, []byte("\u017f"))
}
