package election

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/leader/store/etcdtest"
)

// A machine that was recovered while it was cut off is still listed in the endpoints of the other machines.
func TestMemberOfAnotherClusterIsNotUsed(t *testing.T) {
	address := etcdtest.Start(t).Endpoint
	file := filepath.Join(t.TempDir(), "endpoints")
	write := func(contents string) {
		err := os.WriteFile(file, []byte(contents), 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
	write(address)
	client, err := Dial(t.Context(), EtcdConfig{Endpoints: []string{"file://" + file}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	list, err := client.MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	write(fmt.Sprintf("%s\n%s%x\n", address, ClusterIDPrefix, list.Header.ClusterId))
	conn, err := dialOwnCluster(t.Context(), file, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	write(address + "\n" + ClusterIDPrefix + "1\n")
	_, err = dialOwnCluster(t.Context(), file, address, nil)
	if err == nil || !strings.Contains(err.Error(), "instead of 1") {
		t.Errorf("dialOwnCluster() = %v, want a rejection of the other cluster", err)
	}
}
