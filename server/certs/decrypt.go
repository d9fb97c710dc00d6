package certs

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"hash"
)

var (
	errWrongPassword = errors.New("tls-key-file-pass is not the password of this key")
	errKeyEncryption = errors.New("the encryption is not supported: convert the key with openssl pkcs8 -topk8 -v2 aes256")
)

// The object identifiers of RFC 8018.
const (
	oidPBES2  = "1.2.840.113549.1.5.13"
	oidPBKDF2 = "1.2.840.113549.1.5.12"
)

// maxIterations bounds the time that a damaged key file can take.
const maxIterations = 10_000_000

// keyHashes holds the pseudorandom functions of PBKDF2 by object identifier. The default is SHA-1.
var keyHashes = map[string]func() hash.Hash{
	"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.9": sha256.New,
	"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
}

// keyCiphers holds the ciphers of PBES2 by object identifier. All use CBC.
var keyCiphers = map[string]struct {
	keyLen int
	new    func(key []byte) (cipher.Block, error)
}{
	"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
	"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
	"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
}

func isEncrypted(b *pem.Block) bool {
	return b.Type == "ENCRYPTED PRIVATE KEY" || b.Headers["DEK-Info"] != ""
}

// decryptKey returns the first encrypted key in PEM text without its encryption, or text if it has none.
func decryptKey(text []byte, password string) ([]byte, error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if !isEncrypted(block) {
			continue
		}
		der, err := decryptBlock(block, password)
		if err != nil {
			return nil, err
		}
		// Nothing authenticates the key, so a wrong password yields random bytes. At most one block of
		// padding may follow the key.
		var key asn1.RawValue
		if padding, err := asn1.Unmarshal(der, &key); err != nil || key.Tag != asn1.TagSequence || len(padding) > aes.BlockSize {
			return nil, errWrongPassword
		}
		return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key.FullBytes}), nil
	}
	return text, nil
}

func decryptBlock(block *pem.Block, password string) ([]byte, error) {
	if block.Headers["DEK-Info"] == "" {
		return decryptPKCS8(block.Bytes, password)
	}
	//lint:ignore SA1019 OpenSSL's traditional format is weak, but existing keys use it
	der, err := x509.DecryptPEMBlock(block, []byte(password))
	if errors.Is(err, x509.IncorrectPasswordError) {
		return nil, errWrongPassword
	} else if err != nil {
		return nil, errKeyEncryption
	}
	return der, nil
}

// decryptPKCS8 decrypts an EncryptedPrivateKeyInfo (RFC 5958) that uses PBES2. It keeps the padding.
func decryptPKCS8(der []byte, password string) ([]byte, error) {
	var info struct {
		Scheme pkix.AlgorithmIdentifier
		Data   []byte
	}
	var scheme struct{ KDF, Cipher pkix.AlgorithmIdentifier }
	var kdf struct {
		Salt       []byte
		Iterations int
		KeyLen     int                      `asn1:"optional"`
		Hash       pkix.AlgorithmIdentifier `asn1:"optional"`
	}
	var iv []byte
	parse := func(der []byte, into any) bool {
		_, err := asn1.Unmarshal(der, into)
		return err == nil
	}
	ok := parse(der, &info) && info.Scheme.Algorithm.String() == oidPBES2 &&
		parse(info.Scheme.Parameters.FullBytes, &scheme) && scheme.KDF.Algorithm.String() == oidPBKDF2 &&
		parse(scheme.KDF.Parameters.FullBytes, &kdf) && parse(scheme.Cipher.Parameters.FullBytes, &iv)
	newHash, c := keyHashes[kdf.Hash.Algorithm.String()], keyCiphers[scheme.Cipher.Algorithm.String()]
	if !ok || newHash == nil || c.new == nil || kdf.Iterations > maxIterations {
		return nil, errKeyEncryption
	}
	key, err := pbkdf2.Key(newHash, password, kdf.Salt, kdf.Iterations, c.keyLen)
	if err != nil {
		return nil, err
	}
	block, err := c.new(key)
	if err != nil || len(iv) != block.BlockSize() || len(info.Data)%len(iv) != 0 {
		return nil, errKeyEncryption
	}
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(info.Data, info.Data)
	return info.Data, nil
}
