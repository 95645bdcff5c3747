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
/** The keys that FLUSHDB can check and delete one by one, also on a busy broker and if they are long. */
const FILTERED_FLUSH_KEYS_MAX = 20_000
const SHARED_DATABASE =
  'the database has keys that another user created, or that this user can only read. Select a database of your own, such as /2 at the end of the URL'
const LARGE_DATABASE = `the database has more than ${FILTERED_FLUSH_KEYS_MAX} keys. Use SCAN and DEL, or a database of your own and a user who may write every key`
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
  command('FLUSHDB [SYNC|ASYNC]', { ...NO_KEYS, isWrite: true }, flushDatabase),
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

/** The total is only for users who can read every key, or can change the ACLs. */
function countKeys(_: Arguments, context: CommandContext): Reply {
  const { databases, database } = context.store
  return context.allowsEveryKey('read') || context.allows('alter', 'cluster', '')
    ? databases[database]!.keyCount
    : visibleKeys('*', context).length
}

function checkFlushMode(args: Arguments): void {
  const mode = keyword(args[1] ?? 'sync')
  if (args.length > 2 || (mode !== 'sync' && mode !== 'async')) throw SYNTAX_ERROR
}

/**
 * Without `alter` on the cluster, FLUSHDB deletes the keys that the caller has a permission on, but only if it has
 * created them all and may write them. A cache that shares its database thus cannot wipe another user's state.
 */
function flushDatabase(args: Arguments, context: CommandContext): Reply {
  const { store, user } = context
  checkFlushMode(args)
  const mayWriteAll = context.allowsEveryKey('write')
  // `denial` has the use of the permission audited.
  const isAdministrator = context.allows('alter', 'cluster', '') && !context.denial('alter', 'cluster', '')
  if (isAdministrator || (mayWriteAll && store.isOnlyOwner(user))) {
    store.flush()
    return OK
  }
  if (mayWriteAll) return refuseFlush(SHARED_DATABASE, context)
  if (store.databases[store.database]!.keyCount > FILTERED_FLUSH_KEYS_MAX)
    return refuseFlush(LARGE_DATABASE, context)
  const ownKeys: ByteString[] = []
  for (const key of store.keysWithPrefix(''))
    if (context.allows('write', 'key', key)) {
      if (store.ownerOf(key) !== user) return refuseFlush(SHARED_DATABASE, context)
      ownKeys.push(key)
    } else if (context.allows('read', 'key', key)) return refuseFlush(SHARED_DATABASE, context)
  for (const key of ownKeys) store.delete(key)
  return OK
}

function refuseFlush(advice: string, context: CommandContext): Reply {
  return { error: `NOPERM FLUSHDB deleted nothing: ${advice}; ${context.denial('alter', 'cluster', '')}` }
}

function flushAll(args: Arguments, context: CommandContext): Reply {
  const { store } = context
  const selected = store.database
  checkFlushMode(args)
  context.spend(1)
  for (let database = 0; database < DATABASE_COUNT; database++) {
    store.select(database)
    store.flush()
  }
  store.select(selected)
  return OK
}
