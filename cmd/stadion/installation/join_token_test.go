package installation

import (
	"encoding/json"
	"errors"
	"testing"
	"time"
)

func TestTokenIsBoundToOneMachineUntilItExpires(t *testing.T) {
	gateway := JoinRequest{MachineSecret: "secret", Host: "edge"}
	server := JoinRequest{MachineSecret: "secret", Host: "edge", IsServer: true}
	other := JoinRequest{MachineSecret: "other", Host: "edge"}
	future := time.Now().Add(time.Hour)
	past := time.Now().Add(-time.Minute)
	for name, test := range map[string]struct {
		record  tokenRecord
		request JoinRequest
		want    error
	}{
		"unused":          {tokenRecord{ExpiresAt: future}, server, nil},
		"repeated":        {tokenRecord{ExpiresAt: future, Claimant: gateway.claimant()}, gateway, nil},
		"another machine": {tokenRecord{ExpiresAt: future, Claimant: gateway.claimant()}, other, errUsedToken},
		"another role":    {tokenRecord{ExpiresAt: future, Claimant: gateway.claimant()}, server, errUsedToken},
		"expired":         {tokenRecord{ExpiresAt: past}, server, errExpiredToken},
	} {
		stored, err := json.Marshal(test.record)
		if err != nil {
			t.Fatal(err)
		}
		_, err = claimedRecord(stored, test.request)
		if !errors.Is(err, test.want) {
			t.Errorf("%s: claimedRecord() returned %v, want %v", name, err, test.want)
		}
	}
}
