import type { ByteString, ErrorReply, Reply } from '../../../endpoint/resp-reply.ts'
import type { KeyStore } from '../store/key-store.ts'

/** The environment of a command. One context covers one request: a command, a transaction or a script. */
export interface CommandContext {
  /** The caller begins, commits and rolls back the store's transaction. */
  readonly store: KeyStore
  readonly user: string
  /** The keyspace clock, which deadlines refer to. An integer that is constant during a request. */
  readonly nowMs: number
  /** The integer to add to a time of the keyspace clock to get a Unix time. */
  readonly wallOffsetMs: number
  /** Returns the Unix time in µs. Unlike `nowMs`, it advances with every call. */
  readUnixUs(): number
  /**
   * Returns why the ACLs deny the operation, and audits the denial. Returns undefined if they allow it. `name` is
   * empty for `cluster`.
   */
  denial(
    operation: 'read' | 'write' | 'alter',
    type: 'key' | 'channel' | 'cluster',
    name: ByteString,
  ): string | undefined
  /** Checks a permission without an audit record, to filter a result. */
  allows(...permission: Parameters<CommandContext['denial']>): boolean
  /** Returns true only if the caller may read every key that extends the prefix. */
  mayReadPrefix(prefix: ByteString): boolean
  /** Returns true only if the ACLs allow the operation on all keys. */
  allowsEveryKey(operation: 'read' | 'write'): boolean
  /** Charges work, in units of about 1 µs. Throws `LimitError` if the request exceeds its budget. */
  spend(work: number): void
  /** Returns a number in [0, 1). Only the leader runs commands, so the result need not be reproducible. */
  random(): number
  /** Queues a message for delivery after the commit, and returns the number of receivers. */
  publish(channel: ByteString, message: ByteString): number
  /** Returns the number of subscribers by channel, in parts that the caller must add up. */
  subscriberCounts(): readonly ReadonlyMap<ByteString, number>[]
}

/** The arguments that are keys, and the permission that each needs. A negative `last` counts from the end. */
interface KeyRange {
  readonly first: number
  /** `counted` means that the argument before `first` is the number of keys. */
  readonly last: number | 'counted'
  readonly step: number
  readonly access: 'read' | 'write' | 'read-write'
}

/** The name of a command, followed by its arguments. */
export type Arguments = readonly ByteString[]

/** An entry of the command table. */
export interface Command<Context = CommandContext> {
  /** In lower case. */
  readonly name: string
  /** The arguments after the name, for the command reference. */
  readonly syntax: string
  /** The number of arguments including the name. A negative number is a minimum. */
  readonly arity: number
  readonly keys: readonly KeyRange[]
  /** Whether read-only scripts must reject the command. */
  readonly isWrite: boolean
  /** Whether a direct call waits if `run` returns null or a null array. Scripts must reject such a command. */
  readonly isBlocking?: boolean | undefined
  /** Checks a permission that `keys` cannot express. */
  readonly checkOtherAccess?:
    | ((args: Arguments, context: Pick<CommandContext, 'denial'>) => ErrorReply | undefined)
    | undefined
  /** May throw `CommandError` before the first write, and `LimitError` at any time. */
  run(args: Arguments, context: Context): Reply
}

/** Ends a command with an error reply. It is not an `Error`, because a stack trace costs more than a command. */
export class CommandError {
  readonly error: ByteString

  constructor(error: ByteString) {
    this.error = error
  }
}

/** The key usage of a command. A command that returns data from a key that it changes needs both permissions. */
export type Usage = Pick<Command, 'keys' | 'isWrite' | 'isBlocking' | 'checkOtherAccess'>

/** Describes the keys of a command. A range covers one argument unless it specifies `last`. */
export function usage(...ranges: (Partial<KeyRange> & Pick<KeyRange, 'access'>)[]): Usage {
  return {
    keys: ranges.map(({ first = 1, last = first, step = 1, access }) => ({ first, last, step, access })),
    isWrite: ranges.some(({ access }) => access !== 'read'),
  }
}

export const NO_KEYS = usage()
export const READ = usage({ access: 'read' })
export const WRITE = usage({ access: 'write' })
export const READ_WRITE = usage({ access: 'read-write' })
export const READ_ALL = usage({ access: 'read', last: -1 })
/** A source key that is read and changed, followed by a destination key. */
export const MOVE = usage({ access: 'read-write' }, { access: 'write', first: 2 })

/** Defines a command. The name and arity follow from the synopsis, whose optional arguments are in brackets. */
export function command(
  synopsis: string,
  { keys, isWrite, isBlocking, checkOtherAccess }: Usage,
  run: Command['run'],
): Command {
  const [name, ...words] = synopsis.split(' ')
  const required = synopsis.replace(/ \[[^\]]*\]/g, '')
  const arity = required.split(' ').length * (required === synopsis ? 1 : -1)
  return {
    name: name!.toLowerCase(),
    syntax: words.join(' '),
    arity,
    keys,
    isWrite,
    isBlocking,
    checkOtherAccess,
    run,
  }
}

/** Returns a NOPERM error if the ACLs deny the operation. */
export function accessError(
  context: Pick<CommandContext, 'denial'>,
  ...request: Parameters<CommandContext['denial']>
): ErrorReply | undefined {
  const denial = context.denial(...request)
  return denial === undefined ? undefined : { error: `NOPERM ${denial}` }
}
