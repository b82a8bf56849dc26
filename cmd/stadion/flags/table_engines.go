package flags

var mesosFlags = Group{Name: "Mesos", Flags: []Flag{
	String("master", "",
		"Address of the Mesos masters: host:port[,host:port], http(s)://…, zk://…/mesos or file://PATH"),
	String("mesos_leader_ui_url", "", "URL of the Mesos web UI, reported in /v2/info"),
	String("framework_name", "marathon", "Framework name to register with Mesos"),
	Seconds("failover_timeout", 604800, "Seconds that Mesos keeps tasks running while no server is connected"),
	Bool("recover_framework", false,
		"Register as a new framework and relaunch all tasks, instead of exiting, if Mesos has removed the framework "+
			"or the Kubernetes cluster is a different one"),
	Bool("checkpoint", true, "Enable task checkpointing, so that tasks survive a restart of the Mesos agent"),
	String("mesos_user", "", "Default user to run tasks as (default: the user that runs this process)"),
	String("mesos_role", "*", "Default Mesos role of apps and pods"),
	Bool("mesos_authentication", false, "Authenticate to Mesos with the principal and secret"),
	String("mesos_authentication_principal", "", "Mesos principal of the framework; required for persistent volumes"),
	String("mesos_authentication_secret", "",
		"Secret for Mesos authentication. Other users of this machine can see it, so prefer "+
			"--mesos_authentication_secret_file").Secret().Differs(),
	String("mesos_authentication_secret_file", "", "File that contains the secret for Mesos authentication"),
	Milliseconds("mesos_heartbeat_interval", 15000,
		"Stadion uses the heartbeat interval that the Mesos master reports").Ignored(),
	Int("mesos_heartbeat_failure_threshold", 5,
		"Number of missed heartbeats after which the server reconnects to Mesos"),
	String("mesos_bridge_name", "mesos-bridge", "Name of the CNI network that MESOS containers use in bridge mode"),
	String("default_network_name", "", "Network name to use for container networks that do not specify one"),
	String("executor", "//cmd", "Executor for apps that do not specify one"),
	String("env_vars_prefix", "", "Prefix for the PORT… and HOST environment variables of tasks"),
	String("webui_url", "", "Web UI URL to register with Mesos (default: http://hostname:port)"),
}}

var engineFlags = Group{Name: "Engines", Flags: []Flag{
	String("default_engine", "",
		"Engine for apps that do not select one: mesos or kubernetes (default: mesos if --master is set)"),
	String("engine_of_group", "",
		"Engine for the apps in each group, such as /team=kubernetes,/team/db=mesos. An app's STADION_ENGINE label "+
			"takes precedence"),
	Bool("gateway_installed", false,
		"Assume that the gateway serves names, VIPs and service ports on both engines, when assessing a move"),
	Bool("gateway_consul", false,
		"Assume that a gateway runs with --consul and that pods resolve Consul's names, when assessing a move"),
	routedContainers,
}}

var kubernetesFlags = Group{Name: "Kubernetes", Flags: []Flag{
	String("kubeconfig", "",
		"Kubeconfig file of the cluster to run apps on, or in-cluster for the cluster that this server runs in"),
	String("kubernetes_namespace", "marathon", "Namespace to run apps in; each Stadion installation needs its own"),
	String("kubernetes_waiting_namespace", "",
		"Namespace for placeholder pods, which make an autoscaler add nodes when instances do not fit (default: no "+
			"placeholder pods)"),
	String("kubernetes_default_image", "",
		"Image for apps that do not specify one. If it is not set, those apps are not launched"),
	String("kubernetes_image", "", "Stadion image that pods use to fetch artifacts"),
	String("kubernetes_image_pull_secrets", "", "Comma-separated names of Secrets with registry credentials"),
	String("kubernetes_users", "", "Numeric IDs for the user names in definitions, such as web=1001,batch=1002:100"),
	String("kubernetes_node_address", "InternalIP",
		"Type of node address that load balancers and health checks connect to"),
	String("kubernetes_node_selector", "kubernetes.io/os=linux", "Label selector for the nodes that may run apps"),
	String("kubernetes_tolerations", "", "Comma-separated keys of the node taints that apps tolerate"),
	String("kubernetes_pod_patch_file", "",
		"YAML file with a strategic merge patch for the pods of each group; reloaded when it changes"),
	Bool("kubernetes_restricted", false,
		"Run pods at the Pod Security level restricted, without host ports or the host network. Tasks are then "+
			"reached at their pod IPs"),
	String("kubernetes_binding", "scheduler",
		"How pods are bound to the chosen nodes: scheduler (by the Kubernetes scheduler) or direct (only if no "+
			"other workloads use the nodes)"),
	String("kubernetes_host_ports", "21000-29999", "Range from which dynamic host ports are assigned"),
	Bool("kubernetes_cpu_limits", false, "Enforce each task's cpus value as a CPU limit"),
	Bool("kubernetes_disk_limits", false, "Enforce each task's disk value as a limit, and evict tasks that exceed it"),
	String("kubernetes_gpu_resource", "nvidia.com/gpu", "Name of the Kubernetes resource that represents GPUs"),
	String("kubernetes_storage_class", "",
		"Storage class for persistent volumes (default: the cluster's default class)"),
	Milliseconds("kubernetes_volume_retention", 604800000,
		"Milliseconds to keep a persistent volume after it is destroyed, or 0 to delete it immediately. Each new "+
			"leader restarts the period"),
	Milliseconds("kubernetes_stop_delay", 3000,
		"Milliseconds between removing an instance from its Service and sending SIGTERM, so that proxies can stop "+
			"routing to it. Also applies to Mesos tasks"),
}}
