import {
  chownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { CliError } from './exit-code.ts'

const OWNER_ALONE = 0o600

/** Makes a directory with what is missing above it. Node's own way may never return where there can be none, as in /proc. */
function makeDirectory(path: string): void {
  if (existsSync(path)) return
  makeDirectory(dirname(path))
  mkdirSync(path, { mode: 0o700 })
}

/** The files of one directory that only their owner reads. One that is there stays as it is, unless it is renewed. */
export class SecretFiles {
  /** The paths of those that were written. */
  readonly made: string[] = []
  readonly directory: string

  /**
   * Creates the directory if it is missing, with a `.gitignore` that keeps the credentials out of Git. An existing
   * directory gets none, because it may hold tracked files. Throws CliError, also if the name is empty.
   */
  constructor(directory: string) {
    if (directory === '') throw new CliError('the output directory name must not be empty')
    this.directory = resolve(directory)
    if (existsSync(this.directory)) return
    attempt(() => {
      makeDirectory(this.directory)
      writeFileSync(join(this.directory, '.gitignore'), '*\n', { flag: 'wx', mode: OWNER_ALONE })
    })
  }

  /** The text of a file; null: it is not there. Throws CliError. */
  read(name: string): string | null {
    const path = join(this.directory, name)
    return existsSync(path) ? attempt(() => readFileSync(path, 'utf8')) : null
  }

  /** Writes a file that is not there yet. Throws CliError. */
  make(name: string, text: string): void {
    const path = join(this.directory, name)
    if (existsSync(path)) return
    attempt(() => writeFileSync(path, text, { flag: 'wx', mode: OWNER_ALONE }))
    this.made.push(path)
  }

  /** Writes files of which none is there yet, or none at all. Throws CliError. */
  makeAll(texts: ReadonlyMap<string, string>): void {
    const present = [...texts.keys()].find((name) => existsSync(join(this.directory, name)))
    if (present !== undefined)
      throw new CliError(
        `${join(this.directory, present)} already exists and will not be overwritten; choose another directory`,
      )
    try {
      for (const [name, text] of texts) this.make(name, text)
    } catch (error) {
      this.takeBack()
      throw error
    }
  }

  /** Removes the files that were made. */
  takeBack(): void {
    for (const path of this.made.splice(0)) rmSync(path, { force: true })
  }

  /** Puts another text in the place of a file, all at once and for the same owner. Throws CliError. */
  renew(name: string, text: string): void {
    const path = join(this.directory, name)
    const next = `${path}.next`
    attempt(() => {
      const { uid, gid } = statSync(path)
      // What lies there may be open to others, or lead elsewhere.
      rmSync(next, { force: true })
      writeFileSync(next, text, { flag: 'wx', mode: OWNER_ALONE })
      chownSync(next, uid, gid)
      renameSync(next, path)
    })
    this.made.push(path)
  }
}

function attempt<Result>(work: () => Result): Result {
  try {
    return work()
  } catch (error) {
    throw new CliError((error as Error).message)
  }
}
