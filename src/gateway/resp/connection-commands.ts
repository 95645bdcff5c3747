import { type RespCall, wrongArity } from '../../endpoint/resp-command.ts'
import { DATABASE_COUNT, parseDatabase } from '../../endpoint/resp-database.ts'
import { mapReply, OK, type Reply, respError } from '../../endpoint/resp-reply.ts'
import { type RespClient, type RespServerCommand, truncateForError } from './resp-command-table.ts'

/** The Redis version reported to clients, which check it before they use newer features. */
export const REDIS_VERSION = '7.0.0'
/** The Redis settings that tools and libraries check before they start. */
const SETTINGS = {
  appendonly: 'yes',
  appendfsync: 'always',
  save: '',
  databases: String(DATABASE_COUNT),
  'maxmemory-policy': 'noeviction',
}
const PONG: Reply = { status: 'PONG' }
/** Client names appear in space-separated output, so they may contain only printable ASCII without spaces. */
const CLIENT_NAME_PATTERN = /^[!-~]{0,100}$/
const INVALID_NAME = respError(
  'ERR client names must have at most 100 characters and cannot contain spaces, newlines or special characters',
)

/**
 * The Redis connection management commands, such as HELLO, AUTH and CLIENT, which clients send when they
 * connect.
 */
export const CONNECTION_COMMANDS: readonly RespServerCommand[] = [
  {
    name: 'PING',
    arity: -1,
    usage: '[message]',
    summary: 'Returns PONG, or the given message',
    requires: 'nothing',
    handle(call) {
      if (call.count > 1) return wrongArity('ping')
      return call.count === 0 ? PONG : call.latin1(0)
    },
  },
  {
    name: 'ECHO',
    arity: 2,
    usage: 'message',
    summary: 'Returns the given message',
    requires: 'nothing',
    handle: (call) => call.latin1(0),
  },
  {
    name: 'HELLO',
    isExclusive: true,
    usage: '[protocol] [option] ...',
    summary: 'Selects RESP version 2 or 3 and returns server information',
    requires: 'nothing',
    isAllowedBeforeAuth: true,
    handle: hello,
  },
  {
    name: 'AUTH',
    usage: '[username] password',
    summary: 'Authenticates the connection with a password, a JWT or an API key',
    requires: 'nothing',
    isAllowedBeforeAuth: true,
    async handle(call, { login }) {
      const [name, secret] = call.count === 1 ? [null, call.text(0)] : [call.text(0), call.text(1)]
      return (await login.logIn(name, secret)) ?? OK
    },
  },
  {
    name: 'SELECT',
    arity: 2,
    usage: 'index',
    summary: 'Selects a database of the keyspace, from 0 to 15',
    requires: 'nothing',
    // The pipelined commands after a shed SELECT would run in the wrong database.
    isNeverShed: true,
    handle(call, client) {
      const database = parseDatabase(call.latin1(0))
      if (typeof database !== 'number') return database
      client.database = database
      return OK
    },
  },
  {
    name: 'CONFIG',
    arity: -3,
    usage: 'GET parameter ...',
    summary: 'Returns the Redis settings that describe this server; patterns other than * are not supported',
    requires: 'nothing',
    handle(call) {
      if (call.text(0).toUpperCase() !== 'GET')
        return respError(
          `ERR unknown subcommand '${truncateForError(call.text(0))}' for CONFIG; supported: GET`,
        )
      const names = Array.from({ length: call.count - 1 }, (_, index) => call.text(index + 1).toLowerCase())
      const settings = Object.entries(SETTINGS).filter(
        ([name]) => names.includes(name) || names.includes('*'),
      )
      return { map: settings.flat() }
    },
  },
  {
    name: 'CLIENT',
    arity: -2,
    usage: 'subcommand [argument] ...',
    summary: 'Gets or sets properties of this connection: SETNAME, GETNAME, SETINFO, ID or INFO',
    requires: 'nothing',
    handle: clientCommand,
  },
  {
    name: 'QUIT',
    isNeverShed: true,
    arity: -1,
    usage: '',
    summary: 'Closes the connection after all pending replies are sent',
    requires: 'nothing',
    isAllowedBeforeAuth: true,
    handle(_call, client) {
      client.quit()
      return OK
    },
  },
  {
    name: 'RESET',
    isExclusive: true,
    isNeverShed: true,
    arity: 1,
    usage: '',
    summary: 'Resets the connection to its initial state',
    requires: 'nothing',
    async handle(_call, client) {
      await client.session?.reset()
      client.protocol = 2
      client.database = 0
      client.name = ''
      return client.login.logOut() ?? { status: 'RESET' }
    },
  },
]

/**
 * Handles `HELLO [2|3 [AUTH username password] [SETNAME name]]`. Either all options take effect or none does.
 */
function hello(call: RespCall, client: RespClient): Reply | Promise<Reply> {
  const protocol = call.count === 0 ? client.protocol : call.integer(0)
  if (protocol !== 2 && protocol !== 3) return respError('NOPROTO unsupported protocol version: use 2 or 3')
  let name: string | null = null
  let credentials: readonly [name: string, password: string] | null = null
  for (let index = 1; index < call.count; index += 2) {
    const option = call.text(index).toUpperCase()
    if (option === 'AUTH' && index + 2 < call.count) {
      credentials = [call.text(index + 1), call.text(index + 2)]
      index++
    } else if (option !== 'SETNAME' || index + 1 === call.count)
      return respError(`ERR syntax error in HELLO at '${truncateForError(option)}'`)
    else {
      name = call.text(index + 1)
      if (!CLIENT_NAME_PATTERN.test(name)) return INVALID_NAME
    }
  }
  const complete = (): Reply => {
    client.protocol = protocol
    if (name !== null) client.name = name
    return helloReply(client)
  }
  if (credentials === null) return client.login.authError ?? complete()
  return client.login.logIn(...credentials).then((error) => error ?? complete())
}

function helloReply({ protocol, id }: RespClient): Reply {
  return mapReply({
    server: 'millrace',
    version: REDIS_VERSION,
    proto: protocol,
    id,
    mode: 'standalone',
    role: 'master',
    modules: [],
  })
}

function clientCommand(call: RespCall, client: RespClient): Reply {
  const subcommand = call.text(0).toUpperCase()
  switch (`${subcommand} ${call.count - 1}`) {
    case 'SETNAME 1': {
      const name = call.text(1)
      if (!CLIENT_NAME_PATTERN.test(name)) return INVALID_NAME
      client.name = name
      return OK
    }
    case 'GETNAME 0':
      return client.name === '' ? null : client.name
    case 'SETINFO 2':
      return setInfo(client, call.text(1).toUpperCase(), call.text(2))
    case 'ID 0':
      return client.id
    case 'INFO 0': {
      const { id, address, name, library, libraryVersion, protocol, database } = client
      return `id=${id} addr=${address} name=${name} db=${database} resp=${protocol} lib-name=${library} lib-ver=${libraryVersion}\n`
    }
    default:
      return respError(
        `ERR unknown subcommand '${truncateForError(subcommand)}' or wrong number of arguments for CLIENT; supported: SETNAME name, GETNAME, SETINFO LIB-NAME|LIB-VER value, ID, INFO`,
      )
  }
}

function setInfo(client: RespClient, attribute: string, value: string): Reply {
  if (!CLIENT_NAME_PATTERN.test(value)) return INVALID_NAME
  if (attribute === 'LIB-NAME') client.library = value
  else if (attribute === 'LIB-VER') client.libraryVersion = value
  else
    return respError(
      `ERR unrecognized option '${truncateForError(attribute)}' for CLIENT SETINFO; use LIB-NAME or LIB-VER`,
    )
  return OK
}
