package auth

import (
	"fmt"
	"net/http"
	"strings"
	"unicode"

	"stadion/marathonapi/types"
)

// maxReasonLength is the number of characters of a reason that are recorded.
const maxReasonLength = 200

// Reason returns the reason that the client gives for its request, or "" if it gives none. The result has at most 200
// characters, all of which are printable.
func Reason(r *http.Request) string {
	reason := MaskTokens(r.Header.Get(types.ReasonHeader))
	if reason == "" {
		return ""
	}
	return strings.Map(func(c rune) rune {
		if !unicode.IsPrint(c) {
			return ' '
		}
		return c
	}, fmt.Sprintf("%.*s", maxReasonLength, reason))
}
