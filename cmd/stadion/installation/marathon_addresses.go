package installation

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
)

// The files of a machine on which Marathon has been retired.
const (
	MarathonAddressesFile   = ConfigDir + "/marathon-addresses.json" // the MarathonAddresses; the server reads it when it starts
	MarathonCertificateFile = ConfigDir + "/marathon.pem"            // Marathon's certificate chain and key
	RetirementFile          = PrivateDir + "/retirement.json"        // the facts with which an interrupted retirement continues
)

// MarathonAddresses holds the addresses of a retired Marathon, on which the server listens in addition to its own. Gateways,
// agents and the other servers keep using the server's own ports and certificate, so each machine can be retired independently.
type MarathonAddresses struct {
	HTTP  ListenAddress `json:"http,omitzero"`
	HTTPS ListenAddress `json:"https,omitzero"` // served with MarathonCertificateFile
}

// ListenAddress is a TCP address on this machine. The zero value means that there is no listener.
type ListenAddress struct {
	Host string `json:"host,omitempty"` // empty for all interfaces
	Port int    `json:"port"`
}

// MarathonAddresses returns the contents of MarathonAddressesFile, or the zero value if the file does not exist.
func (l Layout) MarathonAddresses() (a MarathonAddresses, err error) {
	contents, err := l.Read(MarathonAddressesFile)
	if errors.Is(err, fs.ErrNotExist) {
		return a, nil
	}
	if err != nil {
		return a, err
	}

	if err := json.Unmarshal(contents, &a); err != nil {
		return a, fmt.Errorf("decode %s: %w", MarathonAddressesFile, err)
	}
	return a, nil
}

// SaveMarathonAddresses writes MarathonAddressesFile.
func (l Layout) SaveMarathonAddresses(a MarathonAddresses) error {
	contents, _ := json.MarshalIndent(a, "", "  ") // Strings and numbers can always be encoded.
	return l.Write(MarathonAddressesFile, append(contents, '\n'), ForServer)
}
