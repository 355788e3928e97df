// Package sudouser logs in the user who has started Lattice with sudo, so that their own ltc works.
//
// That user controls their home, and could point its links anywhere. So root never opens their target file: a child process that has become
// the user does. If LATTICE_CLI_HOME is set, as in all tests, the file that it names is the only one, and this package does nothing.
package sudouser
