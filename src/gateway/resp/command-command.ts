import { type RespCall, type RespValue, respError } from '../../base/resp-command.ts'
import { VERSION } from '../../base/version.ts'
import { type ServedCommand, type ServedCommands, shown } from './served-commands.ts'

/** The command that tells of the commands there are, as redis-cli asks for it to complete and to help. */
export function commandCommand(served: () => ServedCommands): ServedCommand {
  return {
    name: 'COMMAND',
    usage: '[subcommand] [name] ...',
    summary: 'Describes the supported commands: COUNT, LIST, INFO or DOCS',
    needs: 'nothing',
    handle: (call) => answer(call, served()),
  }
}

function answer(call: RespCall, served: ServedCommands): RespValue {
  if (call.count === 0) return served.names.map((name) => factsOf(served, name))
  const subcommand = call.text(0).toUpperCase()
  const names: string[] = []
  for (let index = 1; index < call.count; index++) names.push(call.text(index).toUpperCase())
  switch (subcommand) {
    case 'COUNT':
      return served.names.length
    case 'LIST':
      return served.names
    case 'INFO':
      return (names.length === 0 ? served.names : names).map((name) => factsOf(served, name))
    case 'DOCS': {
      const known = names.length === 0 ? served.names : names.filter((name) => served.get(name) !== undefined)
      return new Map(known.map((name) => [name, docsOf(served.get(name)!.command)]))
    }
    default:
      return respError(
        `ERR unknown subcommand '${shown(subcommand)}' for COMMAND; supported: COUNT, LIST, INFO, DOCS`,
      )
  }
}

/** Name, arity (with the name; negative: or more), flags, and the places of the first and last key and from one to the next. */
function factsOf(served: ServedCommands, name: string): RespValue {
  const found = served.get(name)
  if (found === undefined) return null
  const { command, min, max } = found
  const keyAt = command.usage.split(' ').indexOf('key') + 1
  const lastKeyAt = command.usage.endsWith('key ...') ? -1 : keyAt
  return [name, min === max ? min + 1 : -(min + 1), [], keyAt, lastKeyAt, keyAt === 0 ? 0 : 1]
}

function docsOf({ usage, summary }: ServedCommand): RespValue {
  const words = usage.split(' ').filter((word) => word !== '' && word !== '...')
  const parts = words.map((word): RespValue => {
    const isOptional = word.startsWith('[')
    const name = isOptional ? word.slice(1, -1) : word
    const part: [string, RespValue][] = [
      ['name', name],
      ['type', 'string'],
    ]
    return new Map(isOptional ? [...part, ['flags', [{ sign: '+', line: 'optional' }]]] : part)
  })
  return new Map<string, RespValue>([
    ['summary', summary],
    ['since', VERSION],
    ['group', 'generic'],
    ['arguments', parts],
  ])
}
