package export

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"stadion/core"
	"stadion/core/textfile"
	"stadion/core/yamlfile"
	"stadion/offers/kubernetes/translate"
)

const (
	kustomizationFile = "kustomization.yaml"
	// The names of the next two files contain a dot, so they cannot be the file of an app.
	dnsFile       = "dns.rules.yaml"
	namespaceFile = "group.namespace.yaml"
)

// ToDirectory is like ToYAML, but writes a directory for Kustomize. Each top-level group gets a subdirectory with
// one file for each app, pod and job. The files of earlier exports stay and remain listed, so that a directory can be
// filled one group at a time. All objects name their namespace.
func ToDirectory(c *translate.Options, dir string, specs []Item, options *Settings) (missing []core.PathID, err error) {
	e, err := newExport(c, specs, options)
	if err != nil {
		return nil, err
	}

	groups := map[string]bool{}
	for _, m := range e.manifests {
		if err := m.writeFile(dir); err != nil {
			return nil, err
		}
		groups[m.group()] = true
	}
	if err := e.writeDNSFile(dir); err != nil {
		return nil, err
	}

	// The root comes last, because it lists only the directories that have a kustomization.
	for group := range groups {
		if err := updateKustomization(filepath.Join(dir, group)); err != nil {
			return nil, err
		}
	}
	return e.missing(), updateKustomization(dir)
}

// group returns the name of the definition's top-level group, or "" if it is in no group.
func (m *manifest) group() string {
	parent := m.spec.SpecID().Parent()
	if m.job != nil {
		parent = m.job.Key.Group()
	}
	if parent == core.Root {
		return ""
	}
	return translate.ReadableName(parent.TopLevel())
}

// groupNamespace returns the namespace of a definition if each group has its own. A claim cannot change its namespace,
// so a definition with claims stays in the namespace of the server.
func (m *manifest) groupNamespace() string {
	app, isApp := m.spec.(*core.App)
	hasExternalVolumes := isApp && len(app.ExternalVolumes()) > 0
	if m.group() == "" || m.spec.IsResident() || hasExternalVolumes {
		return m.Namespace
	}
	if reservedNamespace.MatchString(m.group()) {
		m.reportNotExported("the namespace %s: it belongs to the cluster, so the objects stay in %s", m.group(), m.Namespace)
		return m.Namespace
	}
	return m.group()
}

// reservedNamespace matches the namespaces of Kubernetes and Stadion. The name of a group must not put pods next to their
// Secrets, and a tool that prunes the export must not delete them.
var reservedNamespace = regexp.MustCompile(`^(default|kube-.*|stadion|stadion-.*)$`)

// writeFile writes the file of a definition, and that of its namespace.
func (m *manifest) writeFile(root string) error {
	dir := filepath.Join(root, m.group())
	if m.namespace != m.Namespace {
		namespace := &corev1.Namespace{
			TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"},
			ObjectMeta: metav1.ObjectMeta{Name: m.namespace},
		}
		if err := writeObjectFile(filepath.Join(dir, namespaceFile), "", namespace); err != nil {
			return err
		}
	}

	var out bytes.Buffer
	if err := m.write(&out, m.namespace); err != nil {
		return err
	}
	return writePrivateFile(filepath.Join(dir, m.fileName()), out.Bytes())
}

func (m *manifest) fileName() string {
	if m.name+".yaml" == kustomizationFile {
		return m.name + ".app.yaml"
	}
	return m.name + ".yaml"
}

// writeDNSFile writes the DNS rules, and keeps those of earlier exports.
func (e *export) writeDNSFile(root string) error {
	path := filepath.Join(root, dnsFile)
	var earlier corev1.ConfigMap
	if err := readYAMLFile(path, &earlier); err != nil {
		return err
	}

	return writeObjectFile(path, e.Namespace, e.dnsConfigMap(earlier.Data[dnsConfigMapKey]))
}

// readYAMLFile decodes a file into value. A missing file leaves the value unchanged.
func readYAMLFile(path string, value any) error {
	data, err := textfile.ReadBytes(path)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}

	text, err := yamlfile.Single(data)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	if err := yaml.Unmarshal(text, value); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

func writeObjectFile(path, namespace string, object any) error {
	var out bytes.Buffer
	err := writeObjects(&out, namespace, object)
	if err != nil {
		return err
	}
	return writePrivateFile(path, out.Bytes())
}

// writePrivateFile writes a file that only its owner can read, because variables and Secrets may hold credentials. It
// creates the directory if necessary.
func writePrivateFile(path string, data []byte) error {
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}

// updateKustomization sets the resources in the kustomization of a directory to its YAML files and to its
// subdirectories that have a kustomization. It keeps all other settings.
func updateKustomization(dir string) error {
	path := filepath.Join(dir, kustomizationFile)
	var settings map[string]any
	if err := readYAMLFile(path, &settings); err != nil {
		return err
	}
	if settings == nil { // The file is missing or empty.
		settings = map[string]any{"apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization"}
	}

	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	resources := []string{}
	for _, entry := range entries {
		_, err := os.Stat(filepath.Join(dir, entry.Name(), kustomizationFile))
		hasKustomization := err == nil
		isManifest := filepath.Ext(entry.Name()) == ".yaml" && entry.Name() != kustomizationFile
		if hasKustomization || isManifest {
			resources = append(resources, entry.Name())
		}
	}

	settings["resources"] = resources
	data, err := yamlfile.Marshal(settings)
	if err != nil {
		return err
	}
	return writePrivateFile(path, data)
}
