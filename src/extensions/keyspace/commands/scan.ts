import type { ByteString, Reply } from '../../../endpoint/resp-reply.ts'
import { keyword, SYNTAX_ERROR, toNumber } from './arguments.ts'
import { type Arguments, type CommandContext, CommandError } from './command.ts'
import { matchesGlob } from './glob.ts'

/** Accepts what C's `strtoul` does, including a sign and an empty string. */
export function parseCursor(text: ByteString): number {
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

/** Runs HSCAN, SSCAN or ZSCAN. The size of a collection is capped, so one reply holds all matching entries. */
export function scanCollection(
  args: Arguments,
  context: CommandContext,
  readEntries: () => (readonly [name: ByteString, ...value: ByteString[]])[] | undefined,
): Reply {
  parseCursor(args[2]!)
  const entries = readEntries()
  if (entries === undefined) return ['0', []]
  context.spend(entries.length / 4)
  const { pattern } = parseScanOptions(args.slice(3), 'collection')
  const items: ByteString[] = []
  for (const entry of entries) if (isSelected(pattern, entry[0], context)) items.push(...entry)
  return ['0', items]
}
