package flags

import "slices"

var routedContainers = Bool("routed_containers", false,
	"Assume that Mesos containers and pods can reach each other's addresses, when assessing a move")

// Assess describes stadion assess. It includes the server's flags that control how apps are translated to pods.
var Assess = Command{Name: "assess", Operand: "[URL|FILE...]",
	Summary: "Check which apps can move to Kubernetes",
	Groups: []Group{
		{Name: "Assessment", Flags: []Flag{
			String("output", "table", "Format of the report: table, json or html").Keyword(),
			Bool("notes", false, "Also print the findings that do not affect a verdict. JSON and HTML always include them"),
			Bool("gateway", false, "Assume that the gateway is installed on both engines"),
			Bool("gateway_consul", true, "With --gateway, also assume that a gateway runs with --consul and that pods resolve "+
				"Consul's names"),
			routedContainers,
			String("kubeconfig", "", "Kubeconfig file of the cluster to check the definitions against"),
			String("cluster_dns", "", "Address of the cluster's DNS server as HOST:PORT (default: the Service kube-dns)"),
			String("framework_name", "marathon", "Framework name in the DNS names of the apps"),
			taskUser,
		}},
		{Name: kubernetesFlags.Name, Flags: slices.DeleteFunc(slices.Clone(kubernetesFlags.Flags),
			func(f Flag) bool { return f.Name == "kubeconfig" })},
	}}
