import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { keyword, SYNTAX_ERROR, toNumber } from './arguments.ts'
import { type Arguments, type Command, type CommandContext, CommandError } from './command.ts'
import { matchesGlob } from './glob.ts'
import { lookUp, type ValuesByType } from './lookup.ts'

/** As in Redis, a small collection is returned at once, whatever the cursor and COUNT are. */
const ONE_PAGE = { size: 128, bytes: 64 * 1024 }

/** Accepts what C's `strtoul` does, including a sign and an empty string. */
export function parseCursor(text: ByteString): number {
  if (/^\d{1,15}$/.test(text)) return Number(text)
  if (!/^(?:[+-]?\d{1,32})?$/.test(text) || BigInt(text.replace('-', '')) >= 2n ** 64n)
    throw new CommandError('ERR invalid cursor')
  return Number(BigInt.asUintN(64, BigInt(text)))
}

/** Parses the options that follow the cursor. */
export function parseScanOptions(options: Arguments, of: 'keys' | 'collection') {
  let pattern = '*'
  let count = 10
  let type: string | undefined
  for (let index = 0; index < options.length; index += 2) {
    const option = keyword(options[index])
    const value = options[index + 1]
    if (value === undefined) throw SYNTAX_ERROR
    if (option === 'match') pattern = value
    else if (option === 'count') count = toNumber(value)
    else if (option === 'type' && of === 'keys') type = keyword(value)
    else throw SYNTAX_ERROR
    if (count < 1) throw SYNTAX_ERROR
  }
  return { pattern, count, type }
}

/** Unlike other patterns, a single `*` also selects the empty name. */
export function isSelected(pattern: ByteString, name: ByteString, context: CommandContext): boolean {
  return pattern === '*' || matchesGlob(pattern, name, context)
}

/**
 * Runs HSCAN, SSCAN or ZSCAN. `namesOf` lists the elements of a small collection in their order. `read` returns
 * what follows a name in the reply.
 */
export function scanCollection<Type extends 'hash' | 'set' | 'zset'>(
  type: Type,
  namesOf: (collection: ValuesByType[Type], context: CommandContext) => Iterable<ByteString>,
  read?: (collection: ValuesByType[Type], name: ByteString, context: CommandContext) => ByteString,
): Command['run'] {
  return (args, context) => {
    const start = parseCursor(args[2]!)
    const collection = lookUp(context, args[1]!, type)
    if (collection === undefined) return ['0', []]
    const { pattern, count } = parseScanOptions(args.slice(3), 'collection')
    const { cursor, names } =
      collection.size <= Math.max(ONE_PAGE.size, count) && collection.dataBytes <= ONE_PAGE.bytes
        ? { cursor: 0, names: namesOf(collection, context) }
        : collection.byName.scan(start, count, context.store.secret, context)
    const items: ByteString[] = []
    for (const name of names) {
      context.spend(1 / 4)
      if (!isSelected(pattern, name, context)) continue
      items.push(name)
      if (read !== undefined) items.push(read(collection, name, context))
    }
    return [String(cursor), items]
  }
}
