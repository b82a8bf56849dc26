package main

import (
	"context"
	"fmt"
	"os"

	"stadion/cmd/stadion/takeover"
	"stadion/marathonapi/migrate"
)

// importRows returns the flags of stadion import.
func importRows() []flagRow {
	return []flagRow{
		{"from", "", text, kept, "import", "URL of the Marathon to import, http(s)://[user:password@]host:port"},
		{"from_ca_file", "", text, kept, "import", "PEM file with additional CAs to trust when Marathon uses HTTPS"},
		{"mesos_url", "", text, kept, "import", "URL of the Mesos master (default: the URL that Marathon reports)"},
		{"mesos_authentication_principal", "", text, kept, "import",
			"Principal that Marathon registered with (default: the principal that Mesos reports)"},
		{"force", "false", toggle, kept, "import",
			"Overwrite an existing file, and import even if a deployment is running or data would be lost"},
		{"logging_level", "info", text, kept, "import", "Log level: debug, info, warn or error"},
	}
}

// runImport implements stadion import FILE. It reads a running Marathon and writes its state as a backup for stadion
// restore. It changes nothing in Marathon or Mesos.
func runImport(ctx context.Context, f *flagSet) error {
	if f.text("from") == "" {
		return exitWith(exitFlag, "flag --from is required: the URL of Marathon")
	}
	if err := checkOutput(f); err != nil {
		return err
	}
	fetcher, err := migrate.NewFetcher(migrate.Options{From: f.text("from"), CAFile: f.text("from_ca_file"),
		MesosURL: f.text("mesos_url"), Principal: f.text("mesos_authentication_principal")})
	if err != nil {
		return exitWith(exitFlag, "--from, --from_ca_file: %w", err)
	}
	src, err := fetcher.Fetch(ctx)
	if err != nil {
		return exitWith(exitStoreUnreachable, "%w", err)
	}
	st, report, err := migrate.Build(src)
	if err != nil {
		return exitWith(exitFlag, "cannot import this Marathon: %w", err)
	}
	if err := report.Err(); err != nil && !f.on("force") {
		return exitWith(exitFlag, "cannot import this Marathon without loss; fix these problems, or accept them with "+
			"--force:\n%w", err)
	}
	s, err := takeover.NewImport(ctx, f.text("from"), src, st, report.Info)
	if err != nil {
		return fmt.Errorf("write the state: %w", err)
	}
	if _, _, err := s.BackupFile(ctx, f.operand); err != nil {
		return exitWith(exitStoreLost, "%w", err)
	}
	printImportReport(f.operand, report)
	return nil
}

// printImportReport writes warnings and losses to standard error, and a summary to standard output.
func printImportReport(file string, report *migrate.Report) {
	for _, w := range report.Warnings {
		fmt.Fprintln(os.Stderr, "warning:", w)
	}
	for _, id := range report.Deployments {
		fmt.Fprintf(os.Stderr, "not taken over: deployment %s; deploy its changes again\n", id)
	}
	for _, item := range report.Items {
		if item.Outcome != migrate.Kept {
			fmt.Fprintln(os.Stderr, "not taken over:", item)
		}
	}
	fmt.Printf("%s: framework %s with %d groups, %d apps, %d pods, %d tasks, %d volumes; compatibility version %s\n",
		file, report.Info.FrameworkID, report.Count(migrate.KindGroup), report.Count(migrate.KindApp),
		report.Count(migrate.KindPod), report.Count(migrate.KindTask), report.Count(migrate.KindVolume),
		report.CompatVersion)
}
