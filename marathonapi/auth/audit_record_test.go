package auth

import (
	"encoding/json"
	"regexp"
	"testing"
)

func TestAuditRecordMasksSettingsInConfigurationFile(t *testing.T) {
	record := &AuditRecord{mask: regexp.MustCompile(DefaultMask)}
	got := record.sanitize(json.RawMessage(`{"content":"user: shop\npassword: hunter2\n"}`))

	if want := `{"content":"user: shop\npassword: ` + masked + `\n"}`; string(got) != want {
		t.Errorf("sanitize() = %s, want %s", got, want)
	}
}
