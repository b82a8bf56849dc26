package server

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"stadion/cmd/stadion/installation"
)

// secretsReport describes a server's means of reading secrets. A field is empty if it does not apply to the server.
type secretsReport struct {
	KeyIDs string `json:"keyId,omitempty"` // separated by spaces, from the oldest to the newest
	Files  string `json:"files,omitempty"` // digest of the names in installation.SecretsDir
}

// report returns this server's secretsReport, and a problem if its key cannot be read.
func (o Secrets) report() (report secretsReport, problem string) {
	if o.Dir == installation.SecretsDir {
		report.Files = digestFileNames(o.Dir)
	}
	if o.KeyFile == "" {
		return report, ""
	}

	ids, err := o.KeyIDs()
	report.KeyIDs = strings.Join(ids, " ")
	if err == nil {
		return report, ""
	}

	remedy := fmt.Sprintf("Copy %s from another server, or undo its last change.", o.KeyFile)
	if o.KeyFile == installation.SecretsKeyFile {
		remedy = `Run "sudo systemctl restart stadion-machine", which creates a missing ` + o.KeyFile + "."
	}
	return report, fmt.Sprintf("Stored secrets cannot be used: %v. %s", err, remedy)
}

// digestFileNames returns a digest of the paths of the files in a directory. It skips the parts that cannot be read.
func digestFileNames(dir string) string {
	var names []string
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !strings.HasPrefix(entry.Name(), ".") {
			names = append(names, name)
		}
		return nil
	})
	return digestOf(strings.Join(names, "\n"))
}

// secretDifferences names the servers that could not read the same secrets as most servers after a failover. Every server must
// have a report.
func secretDifferences(servers []observedServer) (problems []string) {
	compare := func(value func(*serverReport) string, sentence string) {
		known := slices.DeleteFunc(slices.Clone(servers), func(s observedServer) bool { return value(s.report) == "" })
		usual := mostCommon(known, value)
		for _, s := range known {
			if value(s.report) != value(usual.report) {
				problems = append(problems, fmt.Sprintf(sentence, s.address, usual.address))
			}
		}
	}

	compare(func(r *serverReport) string { return r.Secrets.KeyIDs }, "The key for secrets of %s differs from that of %s. Give all "+
		"servers the same --secrets_key_file, which is "+installation.SecretsKeyFile+" after setup.")
	compare(func(r *serverReport) string { return r.Secrets.Files }, "The files in "+installation.SecretsDir+" on %s differ from "+
		`those on %s. Store each with "stadion secret set", and then delete the files on all servers.`)
	return problems
}
