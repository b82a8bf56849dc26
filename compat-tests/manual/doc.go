// Package manual runs the commands in the user manual (cmd/stadion/docs) and deploys its examples. It also runs
// the README's quick start against "make run".
//
// Each page gets a fresh stadion dev, an empty directory and one bash process, so variables and files carry over from
// block to block. The binary is in the PATH, STADION_URL points to the server, and 127.0.0.1:8080 and localhost:8080
// are replaced with the server's address. The gateway's ports are replaced in ":8090" and "-p 8053". A page controls
// the test with these constructs:
//
//   - A "console" block holds commands that start with "$ ", each followed by illustrative output. A command may have
//     a here-document, and continues on the next line after "\", "|" or "&&". It must exit with 0, unless one of its
//     lines ends in "# exits with N". Put commands that cannot run in an "sh" block.
//   - One or more lines <!-- expect: REGEXP --> after a console block must match the output of the block. The last
//     command is repeated until they do. In the expression, ^ and $ match at every line.
//   - A block with title="NAME" after its language is written to the file NAME.
//   - A line <!-- dev: FLAGS --> adds flags to stadion dev, such as "--agents 3". Flags cannot contain spaces.
//     The argument $PWD is replaced with the page's directory. If an argument is the title of a block, that file is
//     written before the server starts.
//
// To run one page and see the real output of its commands:
//
//	go test ./manual -v -run TestGuides/tutorial
package manual
