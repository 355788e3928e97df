package e2e

import "strings"

// forkProject forks the project of deployTemplate as its editor, changes the fork, and removes it.
func (b *browser) forkProject(brain *host) {
	b.open("/projects/wiki")
	b.click("Fork this project")
	b.clickOn("Fork", dialogButton)
	b.until("the fork is ready", `document.querySelector('main dd')?.textContent.trim() === 'ready'`)
	b.see("web-staging-wiki.")

	_, login, _ := strings.Cut(brain.ltc("fork", "show", "staging-wiki"), "password ")
	b.click("Show the password")
	b.see(strings.Fields(login)[0])
	b.review("fork")

	b.click("Change")
	b.fill("dialog[open] input:not([type])", "192.0.2.7:443")
	b.clickOn("Save", dialogButton)
	b.until("the rule is listed", `document.querySelector('main dl').textContent.includes('192.0.2.7:443')`)

	b.click("Remove fork")
	b.clickOn("Remove", dialogButton)
	b.see("A fork is a copy of the project")
}
