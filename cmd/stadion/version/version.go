package version

import (
	_ "embed" // for the VERSION file
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// MarathonAPI is the Marathon version whose API Stadion serves. Clients use it to detect features.
const MarathonAPI = "1.11.24"

// commitLength is the number of hexadecimal digits of a commit that a version includes.
const commitLength = 12

//go:embed VERSION
var release string

// linked is the version that the Makefile passes to the linker. It is empty after a plain "go build".
var linked string

// String returns the version of this binary as a semantic version without a leading "v". It is never empty.
func String() string {
	if linked != "" {
		return linked
	}

	var settings []debug.BuildSetting
	if info, ok := debug.ReadBuildInfo(); ok {
		settings = info.Settings
	}
	return strings.TrimSpace(release) + buildMetadata(settings)
}

// buildMetadata returns the version suffix that identifies the commit, or "" if the Go toolchain recorded no commit.
func buildMetadata(settings []debug.BuildSetting) string {
	values := map[string]string{}
	for _, setting := range settings {
		values[setting.Key] = setting.Value
	}

	commit := values["vcs.revision"]
	if commit == "" {
		return ""
	}

	metadata := "+" + commit[:min(len(commit), commitLength)]
	if values["vcs.modified"] == "true" {
		metadata += ".dirty"
	}
	return metadata
}

// summary returns the line that "stadion --version" prints.
func summary() string {
	return fmt.Sprintf("stadion %s (Marathon API %s, %s, %s/%s)", String(), MarathonAPI, runtime.Version(),
		runtime.GOOS, runtime.GOARCH)
}

// AddFlags adds the flags --version and --sbom to the root command, which must have a RunE function.
// The subcommand "version" is a synonym of the flag.
func AddFlags(root *cobra.Command) {
	root.Version = summary()
	root.SetVersionTemplate("{{.Version}}\n")
	root.Flags().Bool("version", false, "Print the version")
	wantsSBOM := root.Flags().Bool("sbom", false, "Print the software bill of materials (CycloneDX)")

	root.AddCommand(&cobra.Command{
		Use:    "version",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(c.OutOrStdout(), root.Version)
			return err
		},
	})

	run := root.RunE
	root.RunE = func(c *cobra.Command, args []string) error {
		if *wantsSBOM && len(args) == 0 {
			return writeSBOM(c.OutOrStdout())
		}
		return run(c, args)
	}
}
