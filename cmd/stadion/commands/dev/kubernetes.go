package dev

import (
	"fmt"
	"path/filepath"

	"stadion/cmd/stadion/flags"
	"stadion/core/format"
	"stadion/offers/kubernetes"
)

// describeTrial explains what stadion dev adds to a Kubernetes cluster.
func describeTrial(f *flags.Values) string {
	return fmt.Sprintf("Apps run in the Kubernetes namespace %s. If it does not exist, it is created with the Pod Security level %q.\n",
		f.Kubernetes.Namespace, f.Kubernetes.SecurityLevel()) + describeLeftovers(f)
}

// describeLeftovers explains what stadion dev leaves in a Kubernetes cluster, and how to remove it.
func describeLeftovers(f *flags.Values) string {
	return fmt.Sprintf(`When stadion dev stops, the pods keep running, and the namespace keeps its Services, volumes and other objects.
To remove them, including the data in the volumes, stop stadion dev and run:
  %s
If nothing else uses the namespace, delete it instead:
  %s delete namespace %s
`, kubernetes.CleanupCommand(kubectlCommand(f), f.Kubernetes.Namespace), kubectlCommand(f), f.Kubernetes.Namespace)
}

// kubectlCommand returns the start of a kubectl command for the cluster of stadion dev, which works in any directory.
func kubectlCommand(f *flags.Values) string {
	file, err := filepath.Abs(f.Kubeconfig)
	if err != nil {
		file = f.Kubeconfig
	}
	return "kubectl --kubeconfig " + format.ShellQuote(file)
}
