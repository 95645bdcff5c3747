import type { Logger } from '../../base/logger.ts'
import { ADDRESS_BOOK_NAME } from '../../storage/files/file-names.ts'
import { type FileSystem, readWhole, replaceFile } from '../../storage/files/file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { listOf, objectOf } from '../peers/shapes.ts'
import type { Member } from './joining.ts'
import { ADDRESS_FIELDS, node } from './metadata-command-shape.ts'

const MEMBERS_MAX = 10_000

const areMembers = listOf(objectOf<Member>({ id: node, ...ADDRESS_FIELDS }), MEMBERS_MAX)

/**
 * The addresses at which other brokers were last, in a file of the data directory. Whoever starts looks for them there: the copy of the
 * metadata log may name nobody, where a power cut came while it was begun anew.
 */
export class AddressBook {
  readonly #fileSystem: FileSystem
  readonly #directory: string
  readonly #logger: Logger
  readonly #members: Map<number, Member>
  #isChanged = false
  #writing: Promise<void> | null = null

  private constructor(fileSystem: FileSystem, directory: string, logger: Logger, members: readonly Member[]) {
    this.#fileSystem = fileSystem
    this.#directory = directory
    this.#logger = logger
    this.#members = new Map(members.map((member) => [member.id, member]))
  }

  /** Reads the file. One that is missing or damaged names nobody: the metadata know more. */
  static async open(fileSystem: FileSystem, directory: string, logger: Logger): Promise<AddressBook> {
    const bytes = await readWhole(fileSystem, `${directory}/${ADDRESS_BOOK_NAME}`)
    return new AddressBook(fileSystem, directory, logger, bytes === null ? [] : membersIn(bytes))
  }

  get members(): readonly Member[] {
    return [...this.#members.values()]
  }

  note({ id, host, port }: Member): void {
    const known = this.#members.get(id)
    if (known?.host === host && known.port === port) return
    this.#members.set(id, { id, host, port })
    this.#change()
  }

  forget(id: number): void {
    if (this.#members.delete(id)) this.#change()
  }

  /** Resolves when the file has what was noted, or could not be written. */
  async saved(): Promise<void> {
    await this.#writing
  }

  #change(): void {
    this.#isChanged = true
    this.#writing ??= this.#write()
  }

  async #write(): Promise<void> {
    while (this.#isChanged) {
      this.#isChanged = false
      const content = Buffer.from(`${JSON.stringify(this.members, null, 2)}\n`)
      try {
        await replaceFile(this.#fileSystem, this.#directory, ADDRESS_BOOK_NAME, content)
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
        this.#logger.warn('failed to save the addresses of other brokers to disk', { reason: error.message })
      }
    }
    this.#writing = null
  }
}

function membersIn(bytes: Buffer): readonly Member[] {
  try {
    const members: unknown = JSON.parse(bytes.toString('utf8'))
    return areMembers(members) ? members : []
  } catch {
    return []
  }
}
