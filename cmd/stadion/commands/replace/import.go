package replace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/takeover"
	"stadion/cmd/stadion/takeover/importer"
	"stadion/core"
	"stadion/offers"
	"stadion/offers/mesos"
)

// RunImport implements stadion import FILE. It reads a running Marathon and writes its state as a backup for stadion
// recover. It changes nothing in Marathon or Mesos.
func RunImport(ctx context.Context, f *flags.Values) error {
	if f.Migration.URL == "" {
		return server.Errorf(server.ExitFlag, "flag --from is required; set it to the URL of Marathon")
	}
	if err := options.CheckOutputFile(f); err != nil {
		return err
	}

	master, err := options.MasterAccess(f)
	if err != nil {
		return err
	}
	fetcher, err := importer.NewFetcher(importer.Options{
		From:      f.Migration.URL,
		CAFile:    f.Migration.CAFile,
		TokenFile: f.Takeover.TokenFile,
		Mesos:     master,
		Principal: master.Framework.Principal,
	})
	if err != nil {
		return server.Errorf(server.ExitFlag, "invalid --from or --from_ca_file: %w", err)
	}
	src, err := fetcher.Fetch(ctx)
	if err != nil {
		return server.Errorf(server.ExitStoreUnreachable, "%w", err)
	}

	imported, report, err := importer.Build(src)
	if err != nil {
		return server.Errorf(server.ExitFlag, "cannot import this Marathon: %w", err)
	}

	err = report.Err()
	for _, line := range report.Extensions.Describe(false) {
		err = errors.Join(err, errors.New(line))
	}
	if err != nil && !f.Force {
		return server.Errorf(server.ExitFlag, "cannot import this Marathon without loss; fix these problems, or accept them with "+
			"--force:\n%w", err)
	}

	if master.Framework.Principal == "" && report.Info.Principal != "" {
		report.Warnings = append(report.Warnings, fmt.Sprintf("Marathon registered with the principal %s; start the server with "+
			"--mesos_authentication_principal %[1]s, or Mesos rejects it", report.Info.Principal))
	}
	for spec := range imported.SpecsBelow(core.Root) {
		if len(offers.SecretsOf(spec)) > 0 {
			report.Unsupported.Add("", spec.SpecID(), "no new task starts until the servers find its secrets in "+
				"--secrets_dir or Vault; to pass secret variables as Marathon does, add --secrets_in_process_arguments")
		}
	}

	// The operator stops Marathon next, so this is the last chance to learn that the server cannot replace it.
	if src.Mesos != nil {
		master.Master = cmp.Or(master.Master, report.Info.MesosURL)
		if err := mesos.CheckFramework(ctx, master, report.Info.FrameworkID); err != nil {
			report.Warnings = append(report.Warnings, "a server with these settings could not subscribe to Mesos: "+err.Error())
		}
	}

	s, err := takeover.NewImport(ctx, f.Migration.URL, src, imported, report.Info)
	if err != nil {
		return fmt.Errorf("write the state: %w", err)
	}
	if _, _, err := s.BackupFile(ctx, f.Operand()); err != nil {
		return server.Errorf(server.ExitStoreLost, "%w", err)
	}

	printImportReport(f.Operand(), report)
	return nil
}

// printImportReport writes warnings, losses and running deployments to standard error, and a summary to standard output.
func printImportReport(file string, report *importer.Report) {
	for _, w := range slices.Concat(report.Warnings, report.Extensions.Describe(true), report.Unsupported.Describe(true),
		report.Forgotten) {
		fmt.Fprintln(os.Stderr, "warning:", w)
	}

	for _, item := range report.Items {
		if item.Outcome != importer.Kept {
			fmt.Fprintln(os.Stderr, "not taken over:", item)
		} else if item.Kind == importer.KindDeployment {
			fmt.Fprintln(os.Stderr, item)
		}
	}

	fmt.Printf("%s: framework %s with %d groups, %d apps, %d pods, %d tasks, %d volumes; compatibility version %s\n",
		file, report.Info.FrameworkID, report.CountKept(importer.KindGroup), report.CountKept(importer.KindApp),
		report.CountKept(importer.KindPod), report.CountKept(importer.KindTask), report.CountKept(importer.KindVolume),
		report.CompatVersion)
}
