// Package vcap provides the environment that apps written for Cloud Foundry expect.
package vcap
