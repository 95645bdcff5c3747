import { fchmodSync, fstatSync } from 'node:fs'

export const OWNER_ONLY_MODE = 0o600

/** The commands that print a password, a key, a signing secret or a link with a token. */
export const SECRET_PRINTING_COMMANDS = [
  'user create',
  'apikey create',
  'token create',
  'webhook set',
  'webhook rotate',
  'webhook portal',
]

/**
 * Gives an open file the mode 0600 before a secret is written to it. The mode of `open` does not apply to a file that
 * exists, or that the shell has created. Terminals, pipes and devices stay unchanged.
 * @throws the error of the system call, for example if another user owns the file
 */
export function restrictToOwner(fd: number): void {
  const stats = fstatSync(fd)
  if (stats.isFile() && (stats.mode & 0o077) !== 0) fchmodSync(fd, OWNER_ONLY_MODE)
}
