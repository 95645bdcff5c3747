import { DATABASE_COUNT } from '../../../endpoint/resp-database.ts'
import { type ByteString, OK, type Reply } from '../../../endpoint/resp-reply.ts'
import { countIf, keyword, NO_SUCH_KEY, SYNTAX_ERROR, toDatabase } from './arguments.ts'
import {
  type Arguments,
  accessError,
  type Command,
  type CommandContext,
  command,
  MOVE,
  NO_KEYS,
  READ,
  READ_ALL,
  READ_WRITE,
  type Usage,
  usage,
} from './command.ts'
import { typeOf } from './lookup.ts'
import { isSelected, parseCursor, parseScanOptions } from './scan.ts'

/** The characters of a pattern before its first special one. A longer prefix would only cost more. */
const LITERAL_PREFIX = /^[^*?[\\]{0,256}/
const WRITE_ALL = usage({ access: 'write', last: -1 })
const ALTER_CLUSTER: Usage = {
  keys: [],
  isWrite: true,
  checkOtherAccess: (_, context) => accessError(context, 'alter', 'cluster', ''),
}

export const KEY_COMMANDS: readonly Command[] = [
  command('DEL key [key ...]', WRITE_ALL, deleteKeys),
  command('UNLINK key [key ...]', WRITE_ALL, deleteKeys),
  command('EXISTS key [key ...]', READ_ALL, countExisting),
  command('TOUCH key [key ...]', READ_ALL, countExisting),
  command('TYPE key', READ, (args, { store }) => ({ status: typeOf(store.get(args[1]!)) })),
  command('RENAME source destination', MOVE, rename),
  command('RENAMENX source destination', MOVE, renameIfMissing),
  command('MOVE key index', READ_WRITE, moveToDatabase),
  command('SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]', NO_KEYS, scan),
  command('KEYS pattern', NO_KEYS, (args, context) => visibleKeys(args[1]!, context)),
  command('DBSIZE', NO_KEYS, countKeys),
  command('FLUSHDB [SYNC|ASYNC]', ALTER_CLUSTER, flush),
  command('FLUSHALL [SYNC|ASYNC]', ALTER_CLUSTER, flushAll),
]

function deleteKeys(args: Arguments, { store }: CommandContext): Reply {
  return countIf(args.slice(1), (key) => store.delete(key))
}

function countExisting(args: Arguments, { store }: CommandContext): Reply {
  return countIf(args.slice(1), (key) => store.has(key))
}

function rename(args: Arguments, { store }: CommandContext): Reply {
  if (!store.has(args[1]!)) throw NO_SUCH_KEY
  if (args[1] !== args[2]) store.rename(args[1]!, args[2]!)
  return OK
}

function renameIfMissing(args: Arguments, { store }: CommandContext): Reply {
  if (!store.has(args[1]!)) throw NO_SUCH_KEY
  if (store.has(args[2]!)) return 0
  store.rename(args[1]!, args[2]!)
  return 1
}

function moveToDatabase(args: Arguments, { store }: CommandContext): Reply {
  const key = args[1]!
  const source = store.database
  const target = toDatabase(args[2]!)
  if (target === source) return { error: 'ERR source and destination objects are the same' }
  store.select(target)
  const isTaken = store.has(key)
  store.select(source)
  if (isTaken || !store.has(key)) return 0
  store.rename(key, key, target)
  return 1
}

/** The ACL check comes first. Otherwise the cost of a crafted pattern could reveal the name of a hidden key. */
function isVisible(pattern: ByteString, key: ByteString, context: CommandContext): boolean {
  return context.allows('read', 'key', key) && isSelected(pattern, key, context)
}

function scan(args: Arguments, context: CommandContext): Reply {
  const cursor = parseCursor(args[1]!)
  const { pattern, count, type } = parseScanOptions(args.slice(2), 'keys')
  const page = context.store.scan(cursor, count)
  const keys = page.keys.filter(
    (key) =>
      isVisible(pattern, key, context) && (type === undefined || typeOf(context.store.get(key)) === type),
  )
  return [String(page.cursor), keys]
}

function visibleKeys(pattern: ByteString, context: CommandContext): ByteString[] {
  const [prefix] = LITERAL_PREFIX.exec(pattern)!
  // The cost reveals how many keys have the prefix, so a user could spell out hidden names with it.
  return context.store
    .keysWithPrefix(context.mayReadPrefix(prefix) ? prefix : '')
    .filter((key) => isVisible(pattern, key, context))
}

/** The total is only for users who can change the ACLs, and so could read every key. */
function countKeys(_: Arguments, context: CommandContext): Reply {
  const { databases, database } = context.store
  return context.allows('alter', 'cluster', '')
    ? databases[database]!.keyCount
    : visibleKeys('*', context).length
}

function flush(args: Arguments, { store }: CommandContext): Reply {
  const mode = keyword(args[1] ?? 'sync')
  if (args.length > 2 || (mode !== 'sync' && mode !== 'async')) throw SYNTAX_ERROR
  store.flush()
  return OK
}

function flushAll(args: Arguments, context: CommandContext): Reply {
  const { store } = context
  const selected = store.database
  // The first call validates the arguments.
  flush(args, context)
  context.spend(1)
  for (let database = 0; database < DATABASE_COUNT; database++) {
    store.select(database)
    store.flush()
  }
  store.select(selected)
  return OK
}
