package redact

import (
	"slices"
	"strings"
	"testing"
)

func TestCredentialsAreReplaced(t *testing.T) {
	for _, input := range []string{
		"postgres://u:HIDE@h/db", "redis://:HIDE@h:6379", "Failed to fetch 'https://u:HIDE@h/x': 401",
		"mongodb://u:HIDE@a:1,b:2/db", "https://u:HIDE/HIDE@HIDE@h/x", "https://HIDEHIDEHIDEHIDEHIDE@github.com/a/b",
		"jdbc:mysql://h/db?user=u&password=HIDE&ssl=true", "https://h/x?X-Amz-Signature=HIDE", "/health?token=HIDE",
		"Server=h;Pwd=HIDE;", "app --password=HIDE", "app --password HIDE -v", "app -v --api-key 'HIDE HIDE'",
		`DB_PASSWORD="HIDE HIDE" app`, "java -Ddb.password=HIDE", "JAVA_OPTS=-Ddb.password=HIDE",
		"curl -s -u admin:HIDE http://h", "curl -H 'Authorization: Bearer HIDE' h", "curl -H 'X-Vault-Token: HIDE' h",
		"app -dsn u:HIDE@tcp(h:3306)/db", "DSN='u:HIDE:HIDE@HIDE@unix(/run/db)/db'",
		"https://HIDE@h/x", "https://HIDE:x-oauth-basic@h/x", "fetch 'https://h/x?auth=HIDE&code=HIDE=='", "ftp://h/x?HIDE",
		"mysqladmin ping -uroot -pHIDE", "redis-cli -a HIDE ping", "sshpass -p HIDE ssh h", `{"password": "HIDE"}`,
	} {
		if got := String(input); strings.Contains(got, "HIDE") || !strings.Contains(got, Placeholder) {
			t.Errorf("String(%q) = %q", input, got)
		}
	}
}

func TestOtherTextIsKept(t *testing.T) {
	for _, input := range []string{
		"python3 -m http.server -p 8080", "http://h:8080/users/a@example.org", "ssh://git@h/repo", "A=1 B=2 app",
		"app --no-password --verbose", "mkdir -p /data", "registry:5000/app@sha256:abc", `secret "db" not found`,
		"cannot resolve the secret: no provider",
	} {
		if got := String(input); got != input {
			t.Errorf("String(%q) = %q, want it unchanged", input, got)
		}
	}
}

func TestCommandHidesVariables(t *testing.T) {
	got := Command(`A=HIDE B='HIDE HIDE' PORT=$PORT0 sh -c "export C_1=HIDE; dd if=/a"`)
	want := strings.ReplaceAll(`A=X B=X PORT=$PORT0 sh -c "export C_1=X; dd if=/a"`, "X", Placeholder)
	if got != want {
		t.Errorf("Command() = %s, want %s", got, want)
	}
}

func TestArgs(t *testing.T) {
	got := Args(defaultNames.Compiled(), []string{"redis-cli", "-a", "HIDE", "--password", "HIDE HIDE", "--token=HIDE", "-n", "1"})
	want := []string{"redis-cli", "-a", Placeholder, "--password", Placeholder, "--token=" + Placeholder, "-n", "1"}
	if !slices.Equal(got, want) {
		t.Errorf("Args() = %q, want %q", got, want)
	}
}
