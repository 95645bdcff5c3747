import { RESP_OK, type RespCall, type RespLine, type RespValue, respError } from '../../base/resp-command.ts'
import { VERSION } from '../../base/version.ts'
import { type RespClient, type ServedCommand, shown } from './served-commands.ts'

/** The version of Redis whose protocol is spoken: clients look at it before they use what is newer. */
const REDIS_VERSION = '7.0.0'
const PONG: RespLine = { sign: '+', line: 'PONG' }
/** Names are shown to others, in lines of words. */
const NAME = /^[!-~]{0,100}$/
const NAME_FAULT = respError(
  'ERR client names must have at most 100 characters and cannot contain spaces, newlines or special characters',
)

/** The commands about the connection of a client, which clients send when they connect. */
export const CLIENT_COMMANDS: readonly ServedCommand[] = [
  {
    name: 'PING',
    usage: '[message]',
    summary: 'Returns PONG, or the given message',
    needs: 'nothing',
    handle: (call) => (call.count === 0 ? PONG : call.bytes(0)),
  },
  {
    name: 'ECHO',
    usage: 'message',
    summary: 'Returns the given message',
    needs: 'nothing',
    handle: (call) => call.bytes(0),
  },
  {
    name: 'HELLO',
    usage: '[protocol] [option] ...',
    summary: 'Selects RESP version 2 or 3 and returns server information',
    needs: 'nothing',
    isForEverybody: true,
    handle: hello,
  },
  {
    name: 'AUTH',
    usage: '[username] password',
    summary: 'Authenticates the connection with a password, a JWT or an API key',
    needs: 'nothing',
    isForEverybody: true,
    async handle(call, { login }) {
      const [name, secret] = call.count === 1 ? [null, call.text(0)] : [call.text(0), call.text(1)]
      return (await login.logIn(name, secret)) ?? RESP_OK
    },
  },
  {
    name: 'SELECT',
    usage: 'index',
    summary: 'Selects a database; only database 0 exists',
    needs: 'nothing',
    handle: (call) =>
      call.integer(0) === 0 ? RESP_OK : respError('ERR DB index is out of range: only database 0 exists'),
  },
  {
    name: 'CLIENT',
    usage: 'subcommand [argument] ...',
    summary: 'Gets or sets properties of this connection: SETNAME, GETNAME, SETINFO, ID or INFO',
    needs: 'nothing',
    handle: clientCommand,
  },
  {
    name: 'QUIT',
    usage: '',
    summary: 'Closes the connection after all pending replies are sent',
    needs: 'nothing',
    isForEverybody: true,
    handle(_call, client) {
      client.quit()
      return RESP_OK
    },
  },
  {
    name: 'RESET',
    usage: '',
    summary: 'Resets the connection to its initial state',
    needs: 'nothing',
    handle(_call, client) {
      client.protocol = 2
      client.name = ''
      client.transaction.state = 'none'
      client.login.logOut()
      return { sign: '+', line: 'RESET' }
    },
  },
]

/** `HELLO [2|3 [AUTH username password] [SETNAME name]]`: all of it counts, or nothing. */
function hello(call: RespCall, client: RespClient): RespValue | Promise<RespValue> {
  const protocol = call.count === 0 ? client.protocol : call.integer(0)
  if (protocol !== 2 && protocol !== 3) return respError('NOPROTO unsupported protocol version: use 2 or 3')
  let name: string | null = null
  let user: readonly [name: string, password: string] | null = null
  for (let at = 1; at < call.count; at += 2) {
    const option = call.text(at).toUpperCase()
    if (option === 'AUTH' && at + 2 < call.count) {
      user = [call.text(at + 1), call.text(at + 2)]
      at++
    } else if (option !== 'SETNAME' || at + 1 === call.count)
      return respError(`ERR syntax error in HELLO at '${shown(option)}'`)
    else {
      name = call.text(at + 1)
      if (!NAME.test(name)) return NAME_FAULT
    }
  }
  const greet = (): RespValue => {
    client.protocol = protocol
    if (name !== null) client.name = name
    return greetingOf(client)
  }
  if (user === null) return client.login.fault ?? greet()
  return client.login.logIn(...user).then((fault) => fault ?? greet())
}

function greetingOf({ protocol, id }: RespClient): RespValue {
  return new Map<string, RespValue>([
    ['server', 'millrace'],
    ['version', REDIS_VERSION],
    ['proto', protocol],
    ['id', id],
    ['mode', 'standalone'],
    ['role', 'master'],
    ['modules', []],
  ])
}

function clientCommand(call: RespCall, client: RespClient): RespValue {
  const subcommand = call.text(0).toUpperCase()
  switch (`${subcommand} ${call.count - 1}`) {
    case 'SETNAME 1': {
      const name = call.text(1)
      if (!NAME.test(name)) return NAME_FAULT
      client.name = name
      return RESP_OK
    }
    case 'GETNAME 0':
      return client.name === '' ? null : client.name
    case 'SETINFO 2':
      return setInfo(client, call.text(1).toUpperCase(), call.text(2))
    case 'ID 0':
      return client.id
    case 'INFO 0': {
      const { id, address, name, library, libraryVersion, protocol } = client
      return `id=${id} addr=${address} name=${name} db=0 resp=${protocol} lib-name=${library} lib-ver=${libraryVersion}\n`
    }
    default:
      return respError(
        `ERR unknown subcommand '${shown(subcommand)}' or wrong number of arguments for CLIENT; supported: SETNAME name, GETNAME, SETINFO LIB-NAME|LIB-VER value, ID, INFO`,
      )
  }
}

function setInfo(client: RespClient, attribute: string, value: string): RespLine {
  if (!NAME.test(value)) return NAME_FAULT
  if (attribute === 'LIB-NAME') client.library = value
  else if (attribute === 'LIB-VER') client.libraryVersion = value
  else
    return respError(
      `ERR unrecognized option '${shown(attribute)}' for CLIENT SETINFO; use LIB-NAME or LIB-VER`,
    )
  return RESP_OK
}

/** The text of INFO, in the form that clients look into before they send anything else. */
export function serverInfo(port: number, uptimeMs: number, clientCount: number): string {
  return [
    '# Server',
    `redis_version:${REDIS_VERSION}`,
    'server_name:millrace',
    `millrace_version:${VERSION}`,
    'redis_mode:standalone',
    `tcp_port:${port}`,
    `uptime_in_seconds:${Math.floor(uptimeMs / 1000)}`,
    '',
    '# Clients',
    `connected_clients:${clientCount}`,
    '',
    '# Persistence',
    'loading:0',
    '',
    '# Replication',
    'role:master',
    '',
  ].join('\r\n')
}
