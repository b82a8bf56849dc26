package auth

import (
	"encoding/json"
	"fmt"
	"regexp"
	"testing"
)

func TestAuditRecordMasksSettingsInMultilineValue(t *testing.T) {
	record := &AuditRecord{mask: regexp.MustCompile(DefaultMask)}
	got := record.sanitize(json.RawMessage(`{"content":"user: shop\npassword: hunter2\n"}`))

	if want := `{"content":"user: shop\npassword: ` + masked + `\n"}`; string(got) != want {
		t.Errorf("sanitize() = %s, want %s", got, want)
	}
}

func TestAuditRecordOmitsConfigurationFiles(t *testing.T) {
	record := &AuditRecord{mask: regexp.MustCompile(DefaultMask)}
	for _, volume := range []string{`[{"containerPath":"a","content":%q}]`, `[{"content":%q,"name":"a"}]`} {
		got := record.sanitize(fmt.Appendf(nil, volume, "requirepass x"))
		if want := fmt.Sprintf(volume, "13 bytes, SHA-256 0f66810b"); string(got) != want {
			t.Errorf("sanitize() = %s, want %s", got, want)
		}
	}
}
