package access

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/crypto/bcrypt"
)

// maxLines limits the lines of one name, since a wrong password is compared with each of them.
const maxLines = 4

// entries parses lines of the form name:rest. It skips blank lines and those that begin with #. A name may have several lines.
func entries(text []byte, check func(rest string) error) (map[string][]string, error) {
	out := map[string][]string{}
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}

		name, rest, found := strings.Cut(line, ":")
		if !found || name == "" {
			return nil, fmt.Errorf("line %d: expected name:hash", n)
		}
		if len(out[name]) == maxLines {
			return nil, fmt.Errorf("line %d: %s has more than %d lines; remove those that are no longer used", n, name, maxLines)
		}
		if err := check(rest); err != nil {
			return nil, fmt.Errorf("line %d: %s: %w", n, name, err)
		}
		out[name] = append(out[name], rest)
	}

	return out, nil
}

// ParseUsers reads names with the bcrypt hashes of their passwords, as `htpasswd -B` and `sluice auth user` write them.
func ParseUsers(text []byte) (map[string][]string, error) {
	return entries(text, func(hash string) error {
		if _, err := bcrypt.Cost([]byte(hash)); err != nil {
			return errors.New("the password is not hashed with bcrypt; create the line with `sluice auth user NAME` or `htpasswd -B`")
		}
		return nil
	})
}

// ParseTokens reads names with the hashes of their tokens, as `sluice auth token` writes them, and returns the names by hash.
func ParseTokens(text []byte) (map[string]string, error) {
	byName, err := entries(text, func(hash string) error {
		if b, err := hex.DecodeString(hash); err != nil || len(b) != sha256.Size {
			return errors.New("this is not the hash of a token; create the line with `sluice auth token NAME`")
		}
		return nil
	})

	out := make(map[string]string, len(byName))
	for name, hashes := range byName {
		for _, hash := range hashes {
			out[strings.ToLower(hash)] = name
		}
	}
	return out, err
}

// HashPassword returns a hash in the form that ParseUsers reads. bcrypt accepts at most 72 bytes.
func HashPassword(password string) (string, error) {
	b, err := bcrypt.GenerateFromPassword([]byte(password), 10)
	return string(b), err
}

// HashToken returns the hash that ParseTokens reads.
func HashToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}
