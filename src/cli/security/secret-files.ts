import {
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { CliError } from '../common/cli-error.ts'
import { OWNER_ONLY_MODE } from '../common/io/private-output.ts'
import { readTextFile } from '../common/io/read-file.ts'

/**
 * Creates a directory and its missing parents. Node's recursive mkdir is avoided because it can hang on paths
 * that cannot be created, such as in /proc.
 */
function createDirectory(path: string): void {
  if (existsSync(path)) return
  createDirectory(dirname(path))
  mkdirSync(path, { mode: 0o700 })
}

/**
 * A directory of credential files that only their owner can read. Existing files are never overwritten,
 * except by `replace` and `update`.
 */
export class SecretFiles {
  /** The paths of the files that this instance created or replaced. */
  readonly writtenPaths: string[] = []
  readonly directory: string

  /**
   * Creates the directory if it is missing, with a `.gitignore` that keeps the credentials out of Git. An
   * existing directory gets none, because it may hold tracked files. Throws CliError, also if the name is
   * empty.
   */
  constructor(directory: string) {
    if (directory === '') throw new CliError('the output directory name must not be empty')
    this.directory = resolve(directory)
    if (existsSync(this.directory)) return
    wrapErrors(() => {
      createDirectory(this.directory)
      writeFileSync(join(this.directory, '.gitignore'), '*\n', { flag: 'wx', mode: OWNER_ONLY_MODE })
    })
  }

  /** Returns the names of the files in the directory. Throws CliError if the read fails. */
  names(): readonly string[] {
    return wrapErrors(() => readdirSync(this.directory))
  }

  /**
   * Returns a file's text, or null if the file does not exist.
   * @throws CliError if the read fails
   */
  read(name: string): string | null {
    const path = join(this.directory, name)
    return existsSync(path) ? readTextFile(path) : null
  }

  /**
   * Creates a file with mode 0600. Does nothing if the file exists.
   * @throws CliError if the write fails
   */
  createIfMissing(name: string, text: string): void {
    const path = join(this.directory, name)
    if (existsSync(path)) return
    wrapErrors(() => {
      createDirectory(dirname(path))
      writeFileSync(path, text, { flag: 'wx', mode: OWNER_ONLY_MODE })
    })
    this.writtenPaths.push(path)
  }

  /**
   * Creates or replaces a file that is derived from other files. Does nothing if it already has this text.
   * @throws CliError if the write fails
   */
  update(name: string, text: string): void {
    const current = this.read(name)
    if (current === null) this.createIfMissing(name, text)
    else if (current !== text) this.replace(name, text)
  }

  /**
   * Creates either all of the files or none of them.
   * @throws CliError if a file already exists or a write fails
   */
  createAll(contents: ReadonlyMap<string, string>): void {
    const existing = [...contents.keys()].find((name) => existsSync(join(this.directory, name)))
    if (existing !== undefined)
      throw new CliError(
        `${join(this.directory, existing)} already exists and will not be overwritten; choose another directory`,
      )
    try {
      for (const [name, text] of contents) this.createIfMissing(name, text)
    } catch (error) {
      this.rollBack()
      throw error
    }
  }

  /** Deletes the files that this instance wrote. */
  rollBack(): void {
    for (const path of this.writtenPaths.splice(0)) rmSync(path, { force: true })
  }

  /**
   * Atomically replaces a file's content and preserves its owner.
   * @throws CliError if the write fails
   */
  replace(name: string, text: string): void {
    const path = join(this.directory, name)
    const temporaryPath = `${path}.next`
    wrapErrors(() => {
      const { uid, gid } = statSync(path)
      // A leftover temporary file could be readable by other users, or could be a symlink.
      rmSync(temporaryPath, { force: true })
      writeFileSync(temporaryPath, text, { flag: 'wx', mode: OWNER_ONLY_MODE })
      chownSync(temporaryPath, uid, gid)
      renameSync(temporaryPath, path)
    })
    this.writtenPaths.push(path)
  }
}

function wrapErrors<Result>(work: () => Result): Result {
  try {
    return work()
  } catch (error) {
    throw new CliError((error as Error).message)
  }
}
