package kubernetes

import (
	"fmt"
	"os/exec"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// PortableKubeconfig returns a kubeconfig that works on another machine. It contains only the current context of the given
// file, with the certificates and keys embedded. If the context gets its credentials from an exec plugin or a token
// file, dependency is the absolute path of that file, which the other machine needs too.
func PortableKubeconfig(file string) (contents []byte, dependency string, err error) {
	config, err := (&clientcmd.ClientConfigLoadingRules{ExplicitPath: file}).Load()
	if err != nil {
		return nil, "", err
	}
	if err := clientcmdapi.MinifyConfig(config); err != nil {
		return nil, "", fmt.Errorf("%s: %w", file, err)
	}
	if err := clientcmdapi.FlattenConfig(config); err != nil {
		return nil, "", fmt.Errorf("%s: %w", file, err)
	}

	for _, user := range config.AuthInfos {
		dependency = user.TokenFile
		if user.Exec == nil {
			continue
		}
		// A service has another PATH than the operator, and no terminal.
		dependency, err = exec.LookPath(user.Exec.Command)
		if err != nil {
			return nil, "", fmt.Errorf("find the exec plugin of %s: %w", file, err)
		}
		user.Exec.Command = dependency
		user.Exec.InteractiveMode = clientcmdapi.NeverExecInteractiveMode
	}

	contents, err = clientcmd.Write(*config)
	return contents, dependency, err
}
