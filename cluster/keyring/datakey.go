package keyring

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"fmt"
	"io"
)

const dataKeySize = 32

// MaxWrappedSize bounds a wrapped data key. It is 264 bytes with a key from Generate, and much larger
// with a post-quantum key.
const MaxWrappedSize = 2048

// NewDataKey returns AES-256-GCM with a new random key, and that key encrypted with the primary key.
// Seal chooses a random nonce and prepends it to the ciphertext, so callers pass a nil nonce, and must
// seal fewer than 2³² messages with one data key.
func (k *Keyring) NewDataKey() (aead cipher.AEAD, wrapped []byte, err error) {
	dataKey := make([]byte, dataKeySize)
	rand.Read(dataKey)
	var out bytes.Buffer
	w, err := k.Encrypt(&out)
	if err == nil {
		_, err = w.Write(dataKey)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		return nil, nil, fmt.Errorf("wrap a data key: %w", err)
	}
	aead, err = newAEAD(dataKey)
	return aead, out.Bytes(), err
}

// OpenDataKey returns the cipher of a key that NewDataKey wrapped, or a *MissingKeyError.
func (k *Keyring) OpenDataKey(wrapped []byte) (cipher.AEAD, error) {
	r, err := k.Decrypt(bytes.NewReader(wrapped))
	if err != nil {
		return nil, err
	}
	dataKey, err := io.ReadAll(r)
	if err != nil {
		return nil, fmt.Errorf("unwrap a data key: %w", err)
	}
	if len(dataKey) != dataKeySize {
		return nil, fmt.Errorf("a data key has %d bytes instead of %d", len(dataKey), dataKeySize)
	}
	return newAEAD(dataKey)
}

func newAEAD(dataKey []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(dataKey)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
