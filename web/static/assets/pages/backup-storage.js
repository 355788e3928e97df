// The passphrase and the location of the cluster's backups, which only admins can change.
import { html } from '../lib.js';
import { call } from '../api.js';
import { Checkbox, Choice, Copyable, Facts, Failure, Field, Icon, Section } from '../ui.js';
import { askJob, runJob } from '../data-forms.js';
import { isAdmin } from '../session.js';
import { shell } from '../format.js';

/** @param {Props<{ status: API.BackupStatus }>} props */
export function Storage({ status, load }) {
  const buttons = html`<button onClick=${() => changeLocation(status, load)}>Change location</button> ${
      status.passphrase &&
      html`<button onClick=${() => choosePassphrase({ isChange: true, done: load })}>Change passphrase</button>`
    }`;
  const rows = [
    ['Location', html`<code>${status.location}</code><${LocalLocation} status=${status} />`],
    [
      'Passphrase',
      status.passphrase ? "Set. Lattice can't show it again: if you have lost your copy, change it now." : 'Not set',
    ],
  ];
  return html`<${Section} title="Storage" actions=${buttons}><${Facts} rows=${rows} /><//>`;
}

// LocalLocation warns if backups go to a directory. Only admins know the location.
/** @param {Props<{ status: API.BackupStatus }>} props */
export function LocalLocation({ status, children }) {
  if (!status.location?.startsWith('/')) return null;
  return html`<p class="small warn">
    Backups go to a directory on the brain's machine. Unless that is an external or network disk, they are lost with the
    machine. ${children}
  </p>`;
}

// StorageProblems reports the missing and damaged backups of a project, or of all projects.
/** @param {Props<{ status: API.BackupStatus }>} props */
export function StorageProblems({ status, project, load }) {
  const repositories = status.repositories.filter((r) => !project || r.project === project);
  if (!repositories.some((r) => r.missing_since))
    return repositories
      .filter((r) => r.error)
      .map(
        (r) =>
          html`<${Failure} error=${`Can't verify the backups of ${r.project ?? "the cluster's state"}: ${r.error}`} />`,
      );
  return html`<div class="note bad above" role="alert">
    Backups are missing from ${status.location ?? 'their location'}, so no new ones are made. Check that its disk is
    mounted. ${isAdmin() && html`<button onClick=${() => startOver(load)}>Start over</button>`}
  </div>`;
}

// newPassphrase returns 130 random bits as text.
function newPassphrase() {
  const alphabet = 'abcdefghijklmnopqrstuvwxyz234567';
  return Array.from(crypto.getRandomValues(new Uint8Array(26)), (n) => alphabet[n % alphabet.length]).join('');
}

function download(passphrase) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([passphrase + '\n'], { type: 'text/plain' }));
  link.download = 'lattice-backup-passphrase.txt';
  link.click();
  URL.revokeObjectURL(link.href);
}

// choosePassphrase sets or changes the passphrase, once the user has entered a saved copy. next opens the following dialog.
/** @param {{ isChange?: boolean, done: () => void, next?: () => void }} options */
export function choosePassphrase({ isChange, done, next }) {
  askJob({
    title: isChange ? 'Change the backup passphrase' : 'Save your backup passphrase',
    action: isChange ? 'Change passphrase' : 'Continue',
    form: { generated: newPassphrase(), isOwn: false, own: '', copy: '' },
    command: 'ltc volume backups passphrase' + (isChange ? ' --change' : ''),
    effect:
      'If the cluster is lost, nobody can restore your backups without this passphrase, and Lattice never shows it again.',
    body: (f, set) =>
      html`<${PassphraseFields} f=${f} s=${set} /> ${
          isChange && html`<span>Keep both passphrases until the change has succeeded.</span>`
        }`,
    details:
      isChange &&
      'The existing backups get the new passphrase, too. Copies of the backups in other places still need the old one.',
    run: async (f, report) => {
      const passphrase = f.isOwn ? f.own : f.generated;
      if (f.copy.trim() !== passphrase.trim())
        throw new Error("That isn't the same passphrase. Check the copy that you saved.");

      if (isChange) await runJob('/backup-passphrase/change', { passphrase }, 'complete', report);
      else await call('PUT', '/backup-passphrase', { passphrase });
      if (next) setTimeout(next); // after this dialog has closed
      return 'The passphrase is set. Keep your copy safe.';
    },
    done,
  });
}

function PassphraseFields({ f, s }) {
  const secret = { type: 'password', autocomplete: 'new-password', required: true };
  return html`${
      f.isOwn
        ? html`<${Field} f=${f} s=${s} name="own" label="Your passphrase" ...${secret} />`
        : html`<div class="stack tight">
            <${Copyable} text=${f.generated} label="the passphrase" />
            <div>
              <button type="button" onClick=${() => download(f.generated)}>
                <${Icon} name="Download" />Download as a file
              </button>
            </div>
          </div>`
    }
    <${Field}
      f=${f}
      s=${s}
      name="copy"
      label="Enter the copy that you saved"
      hint="Keep it away from the cluster, such as in a password manager."
      ...${secret}
    />
    <${Checkbox}
      f=${f}
      s=${s}
      name="isOwn"
      label="Use my own passphrase"
      hint="If the location has backups of an earlier cluster, enter their passphrase."
    />`;
}

// Each kind of location has options, with their name in the API, a label, a hint, and perhaps attributes of their field.
const locations = {
  directory: { text: "A directory on the brain's machine", example: '/mnt/usb/lattice', options: [] },
  s3: {
    text: 'An S3 bucket',
    example: 's3://BUCKET/PREFIX',
    options: [
      ['s3_endpoint', 'Endpoint', 'A URL. Leave it empty for Amazon S3.'],
      [
        's3_access_key_id',
        'Access key ID',
        "Leave both parts of the key empty to use the machine's own AWS credentials.",
      ],
      [
        's3_secret_key',
        'Secret access key',
        'Lattice stores it encrypted, and never shows it again. Keep a copy: you need it to restore a lost cluster.',
        { type: 'password', autocomplete: 'new-password' },
      ],
    ],
  },
  sftp: {
    text: 'An SFTP server',
    example: 'sftp://USER@HOST/PATH',
    options: [
      ['sftp_key', 'Private key file', "Its path on the brain's machine. The key must have no passphrase."],
      ['sftp_known_hosts', 'Known hosts file', "Its path on the brain's machine. It must have the server's host key."],
    ],
  },
};

/** @param {API.BackupStatus} status */
function changeLocation(status, done) {
  const kinds = Object.entries(locations).map(([kind, { text }]) => [kind, text]);
  const optionsOf = (f) => locations[f.kind].options.map(([key]) => [key, f[key]?.trim()]).filter(([, value]) => value);
  const hasKey = (f) => optionsOf(f).some(([key]) => ['s3_access_key_id', 's3_secret_key'].includes(key)); // ltc takes a file instead
  const flagsOf = (f) => optionsOf(f).map(([key, value]) => ` --${key.replaceAll('_', '-')} ${shell(value)}`);
  askJob({
    title: 'Change where backups go',
    action: 'Change location',
    form: { kind: /^(s3|sftp):/.exec(status.location)?.[1] ?? 'directory', location: '', copy: true },
    command: (f) =>
      f.location &&
      !hasKey(f) &&
      `ltc volume backups location ${shell(f.location.trim())}${flagsOf(f).join('')}${f.copy ? '' : ' --no-copy'}`,
    effect:
      'Backups go to the new location once it has passed a test; the apps keep running, and nothing is deleted at the old one.',
    body: (f, set) =>
      html`<${Choice} f=${f} s=${set} name="kind" label="Kind" options=${kinds} />
        <${Field} f=${f} s=${set} name="location" label="Location" placeholder=${locations[f.kind].example} required />
        ${locations[f.kind].options.map(
          ([key, label, hint, input]) =>
            html`<${Field} key=${key} f=${f} s=${set} name=${key} label=${label} hint=${hint} ...${input} />`,
        )}
        <${Checkbox} f=${f} s=${set} name="copy" label="Copy the existing backups there" />`,
    run: async (f, report) => {
      const request = { location: f.location.trim(), no_copy: !f.copy, ...Object.fromEntries(optionsOf(f)) };
      await runJob('/backup-location', request, 'complete', report);
      return `Backups go to ${request.location}.`;
    },
    done,
  });
}

function startOver(done) {
  askJob({
    title: 'Start over without the missing backups?',
    action: 'Start over',
    danger: true,
    command: 'ltc volume backups location --start-over',
    effect:
      'Lattice gives up on the missing backups, and makes new ones in the same location, so do this only if they are gone for good.',
    run: async () => {
      await runJob('/backup-location', { start_over: true }, 'complete');
      return 'Backups can be made again.';
    },
    done,
  });
}
