package cli

import (
	"embed"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/spf13/pflag"
)

// exampleFiles holds the definitions that "init --example" prints. They also appear in the manual, whose tests
// deploy them.
//
//go:embed examples/*.json examples/*.yaml
var exampleFiles embed.FS

// projectExample is the name of the example that consists of a directory. The manual's page project.md uses it.
const projectExample = "shop"

//go:embed examples/shop
var projectFiles embed.FS

// createExampleProject copies projectExample to a new directory.
func (c *invocation) createExampleProject() error {
	files, _ := fs.Sub(projectFiles, "examples/"+projectExample) // The path is valid.
	err := os.Mkdir(projectExample, 0o755)
	if err != nil {
		return exitErrorf(exitUsage, "Cannot create the example: %w. Run the command in another directory.", err)
	}
	if err := os.CopyFS(projectExample, files); err != nil {
		return err
	}

	c.log.PrintLine("Created the directory %s. The first lines of %[1]s/release.sh explain how to release it.", projectExample)
	return nil
}

// exampleNames returns the names of all examples in alphabetical order.
func exampleNames() (names []string) {
	entries, _ := fs.ReadDir(exampleFiles, "examples") // Reading an embedded directory cannot fail.
	for _, entry := range entries {
		names = append(names, strings.TrimSuffix(entry.Name(), path.Ext(entry.Name())))
	}
	return names
}

type initOptions struct {
	job         bool
	image       string
	port        int
	exampleName string
}

func (o *initOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.job, "job", false, "Print a scheduled job instead of an app")
	f.StringVar(&o.image, "image", "", "Container `IMAGE` to run instead of a command")
	f.IntVar(&o.port, "port", 80, "`PORT` that the container listens on")
	f.StringVar(&o.exampleName, "example", "", "Print the example `NAME`: "+strings.Join(exampleNames(), ", ")+
		". The example "+projectExample+" creates a directory with a whole project")
}

// printNamedExample implements "init --example".
func (c *invocation) printNamedExample(o *initOptions, args []string) error {
	if len(args) > 0 || c.command.Flags().NFlag() > 1 {
		return exitErrorf(exitUsage, "--example cannot be combined with an ID or with other flags. "+
			"Save the example to a file and edit it.")
	}

	if o.exampleName == projectExample {
		return c.createExampleProject()
	}

	definition, err := exampleFiles.ReadFile("examples/" + o.exampleName + ".json")
	if err != nil {
		definition, err = exampleFiles.ReadFile("examples/" + o.exampleName + ".yaml")
	}
	if err != nil {
		return exitErrorf(exitUsage, "There is no example %q. The examples are %s.", o.exampleName,
			strings.Join(exampleNames(), ", "))
	}
	_, err = c.out.Write(definition)
	return err
}
