import { hash } from 'node:crypto'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { CommandError } from '../commands/command.ts'

const FLAGS = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys']

/** A Lua script as a client sent it. */
export interface Script {
  readonly sha: string
  readonly source: ByteString
  /** From a first line such as `#!lua flags=no-writes`. Undefined if the script has no such line. */
  readonly declaredAccess: 'read' | 'write' | undefined
}

export function sha1Hex(text: ByteString): string {
  return hash('sha1', Buffer.from(text, 'latin1'))
}

/** Validates the shebang line of a script, and throws `CommandError` if it is invalid. */
export function parseShebang(source: ByteString): Script['declaredAccess'] {
  if (!source.startsWith('#!')) return undefined
  const end = source.indexOf('\n')
  if (end < 0 || end > 256) throw new CommandError('ERR Invalid script shebang')
  const [engine, ...options] = source.slice(0, end).trim().split(/\s+/)
  if (engine !== '#!lua') throw new CommandError(`ERR Unexpected engine in script shebang: ${engine}`)
  const flags = options.flatMap((option) => {
    if (!option.startsWith('flags=')) throw new CommandError(`ERR Unknown lua shebang option: ${option}`)
    return option === 'flags=' ? [] : option.slice('flags='.length).split(',')
  })
  const unknown = flags.find((flag) => !FLAGS.includes(flag))
  if (unknown !== undefined) throw new CommandError(`ERR Unexpected flag in script shebang: ${unknown}`)
  return flags.includes('no-writes') ? 'read' : 'write'
}
