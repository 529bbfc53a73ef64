package eventmodel

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// KeyID identifies a key of an aggregate. Zero means no key.
type KeyID [8]byte

// MarshalText implements encoding.TextMarshaler.
func (id KeyID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *KeyID) UnmarshalText(text []byte) error {
	b, err := hex.AppendDecode(nil, text)
	if err != nil || len(b) != len(id) {
		return fmt.Errorf("%q names no key", text)
	}
	*id = KeyID(b)
	return nil
}

// KeySize is the size of a key in bytes.
const KeySize = 32

var encoding = base64.RawStdEncoding

// Cipher encrypts with AES-256-GCM. The random nonce is at the start of the output. It may be used by several
// goroutines.
type Cipher struct{ c cipher.AEAD }

// NewCipher returns a Cipher for a key.
func NewCipher(key []byte) (Cipher, error) {
	if len(key) != KeySize {
		return Cipher{}, fmt.Errorf("a key must have %d bytes, but this one has %d", KeySize, len(key))
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return Cipher{}, err
	}
	c, err := cipher.NewGCMWithRandomNonce(block)
	return Cipher{c}, err
}

// Encrypt encrypts a text. Decrypt must be called with the same about, which identifies the owner of the text.
func (c Cipher) Encrypt(text []byte, about ...string) []byte {
	return c.c.Seal(nil, nil, text, belongs(about))
}

// Decrypt is the inverse of Encrypt.
func (c Cipher) Decrypt(text []byte, about ...string) ([]byte, error) {
	return c.c.Open(nil, nil, text, belongs(about))
}

// belongs encodes texts so that different ones always result in different bytes.
func belongs(about []string) (b []byte) {
	for _, s := range about {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	return b
}
