package kubernetes

import (
	"fmt"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// PortableKubeconfig returns a kubeconfig that works on another machine. It contains only the current context of the given
// file, with the certificates and keys embedded. It returns an error if the context gets its credentials from a program or
// from a token file, which the other machine may lack.
func PortableKubeconfig(file string) ([]byte, error) {
	config, err := clientcmd.LoadFromFile(file)
	if err != nil {
		return nil, err
	}
	err = clientcmdapi.MinifyConfig(config)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	err = clientcmdapi.FlattenConfig(config)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for name, user := range config.AuthInfos {
		if user.Exec != nil || user.TokenFile != "" {
			return nil, fmt.Errorf("the user %s in %s needs a program or a token file; use a kubeconfig that contains a token "+
				"or a client certificate", name, file)
		}
	}
	return clientcmd.Write(*config)
}
