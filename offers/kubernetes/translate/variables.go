package translate

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// addDefinedVariable sets a variable whose name comes from the given field of the definition. It rejects a name that no
// version of Kubernetes accepts, and warns about a name that only recent versions accept.
func (c *containerBuilder) addDefinedVariable(field string, v corev1.EnvVar) {
	if err := checkVariableName(v.Name); err != nil {
		c.reject(field, err)
		return
	}
	if len(validation.IsEnvVarName(v.Name)) > 0 {
		c.warn(field, "the variable %.100q is set, but Kubernetes accepts its name only in version 1.32 and later", v.Name)
	}
	c.env[v.Name] = v
}

// checkVariableName returns an error if no version of Kubernetes accepts the name. The error omits the text after an
// equals sign, which is probably a value and may be a credential.
func checkVariableName(name string) error {
	if len(validation.IsRelaxedEnvVarName(name)) == 0 {
		return nil
	}
	if start, _, hasValue := strings.Cut(name, "="); hasValue {
		name = start + "=..."
	}
	return rejectionf("%.100q is not a valid variable name in Kubernetes", name).
		withRemedy(`use only printable ASCII characters other than "="`)
}

// literalVariable returns a variable whose value Kubernetes does not expand.
func literalVariable(name, value string) corev1.EnvVar {
	return corev1.EnvVar{Name: name, Value: escapeVars(value)}
}
