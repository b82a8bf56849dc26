package flags

// Assess describes stadion assess. It includes the server's flags that control how apps are translated to pods.
var Assess = define(func(s *Settings) Command {
	return Command{Name: "assess", Operand: "[URL|FILE...]",
		Summary: "Check which apps can move to Kubernetes",
		Groups: []Group{
			{Name: "Assessment", Flags: []Flag{
				StringVar(&s.OutputFormat, "output", "table",
					"Format of the report: table, json or html").Keyword().OneOf("table", "json", "html"),
				BoolVar(&s.Assess.PrintsNotes, "notes", false,
					"Also print the findings that do not affect a verdict. JSON and HTML always include them"),
				BoolVar(&s.Assess.HasGateway, "gateway", false, "Assume that the gateway is installed on both engines"),
				BoolVar(&s.Assess.IsRouted, "routed_containers", false,
					"Assume that Mesos containers and pods can reach each other's addresses"),
				StringVar(&s.Kubeconfig, "kubeconfig", "", "Kubeconfig file of the cluster to check the definitions against"),
				StringVar(&s.Assess.ClusterDNS, "cluster_dns", "",
					"Address of the cluster's DNS server as HOST:PORT (default: the Service kube-dns)"),
				StringVar(&s.Mesos.Framework.Name, "framework_name", "marathon", "Framework name in the DNS names of the apps"),
				ArrayVar(&s.Assess.Variables, "var", "Value of ${var.NAME} in the files, as NAME=VALUE or NAME=@FILE; can be repeated"),
				ArrayVar(&s.Assess.VariableFiles, "var_file", "YAML or JSON file with variables; can be repeated"),
			}},
			translationFlags(s),
		}}
})
