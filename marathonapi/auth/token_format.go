package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"strings"

	"stadion/core/lazyregexp"
	"stadion/core/redact"
)

// TokenPrefix is the prefix of every API token and session token. A token has the form stadion_ID_SECRET. ID has 16 hex
// digits. SECRET has 64 random hex digits, followed by a checksum of 8 hex digits. The checksum is the CRC-32 of all
// preceding characters of the token.
const TokenPrefix = "stadion_"

const (
	tokenIDBytes     = 8
	tokenSecretBytes = 32
	tokenLength      = len(TokenPrefix) + 2*tokenIDBytes + 1 + 2*tokenSecretBytes + 2*crc32.Size
)

// tokenInText matches a token, even if the token is truncated. The first capture group is the part before the secret.
var tokenInText = lazyregexp.New(`(` + TokenPrefix + `[0-9a-f]{16}_)[0-9a-f]+`)

// newToken returns a random token and its ID.
func newToken() (token, id string) {
	var random [tokenIDBytes + tokenSecretBytes]byte
	_, _ = rand.Read(random[:]) // crypto/rand never returns an error
	id = hex.EncodeToString(random[:tokenIDBytes])
	return appendChecksum(TokenPrefix + id + "_" + hex.EncodeToString(random[tokenIDBytes:])), id
}

func appendChecksum(s string) string { return fmt.Sprintf("%s%08x", s, crc32.ChecksumIEEE([]byte(s))) }

// ParseTokenID returns the ID in a token. It returns false if the token has the wrong form or checksum.
func ParseTokenID(token string) (id string, ok bool) {
	if len(token) != tokenLength || appendChecksum(token[:tokenLength-2*crc32.Size]) != token {
		return "", false
	}

	rest, hasPrefix := strings.CutPrefix(token, TokenPrefix)
	id, _, _ = strings.Cut(rest, "_")
	if raw, err := hex.DecodeString(id); !hasPrefix || err != nil || len(raw) != tokenIDBytes {
		return "", false
	}
	return strings.Clone(id), true // Clone the ID, because a substring would keep the whole token in memory.
}

func hashToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// MaskTokens replaces the secret of each token in s with a placeholder.
func MaskTokens(s string) string {
	if !strings.Contains(s, TokenPrefix) {
		return s
	}
	return tokenInText.ReplaceAllString(s, "${1}"+redact.Placeholder)
}
