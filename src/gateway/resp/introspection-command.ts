import { VERSION } from '../../base/version.ts'
import type { RespCall } from '../../endpoint/resp-command.ts'
import { mapReply, type Reply, respError, toByteString } from '../../endpoint/resp-reply.ts'
import { type RespCommandTable, type RespServerCommand, truncateForError } from './resp-command-table.ts'

/**
 * Returns the Redis COMMAND command, which describes the supported commands. redis-cli uses it for completion
 * and help.
 */
export function introspectionCommand(getCommands: () => RespCommandTable): RespServerCommand {
  return {
    name: 'COMMAND',
    usage: '[subcommand] [name] ...',
    summary: 'Describes the supported commands: COUNT, LIST, INFO or DOCS',
    requires: 'nothing',
    handle: (call) => handleSubcommand(call, getCommands()),
  }
}

function handleSubcommand(call: RespCall, commands: RespCommandTable): Reply {
  if (call.count === 0) return commands.names.map((name) => commandInfo(commands, name))
  const subcommand = call.text(0).toUpperCase()
  const names: string[] = []
  for (let index = 1; index < call.count; index++) names.push(call.text(index).toUpperCase())
  switch (subcommand) {
    case 'COUNT':
      return commands.names.length
    case 'LIST':
      return commands.names
    case 'INFO':
      return (names.length === 0 ? commands.names : names).map((name) => commandInfo(commands, name))
    case 'DOCS': {
      const supported =
        names.length === 0
          ? commands.names
          : [...new Set(names)].filter((name) => commands.get(name) !== undefined)
      return { map: supported.flatMap((name) => [name, commandDocs(commands.get(name)!.command)]) }
    }
    default:
      return respError(
        `ERR unknown subcommand '${truncateForError(subcommand)}' for COMMAND; supported: COUNT, LIST, INFO, DOCS`,
      )
  }
}

/**
 * Returns one COMMAND INFO entry: name, arity, flags, first key position, last key position and key step. The
 * arity includes the name, and a negative arity is a minimum.
 */
function commandInfo(commands: RespCommandTable, name: string): Reply {
  const found = commands.get(name)
  if (found === undefined) return null
  const { command, min, max } = found
  const firstKeyIndex = command.usage.split(' ').indexOf('key') + 1
  const lastKeyIndex = command.usage.endsWith('key ...') ? -1 : firstKeyIndex
  return [
    name.toLowerCase(),
    min === max ? min + 1 : -(min + 1),
    [],
    ...(command.keyPositions ?? [firstKeyIndex, lastKeyIndex, firstKeyIndex === 0 ? 0 : 1]),
  ]
}

function commandDocs({ usage, summary }: RespServerCommand): Reply {
  const words = (usage.match(/\[(?:[^[\]]|\[[^\]]*\])*\]|\S+/g) ?? []).filter((word) => word !== '...')
  const argumentDocs = words.map((word): Reply => {
    const isOptional = word.startsWith('[')
    const name = isOptional ? word.slice(1, -1) : word
    return mapReply({ name, type: 'string', ...(isOptional && { flags: [{ status: 'optional' }] }) })
  })
  return mapReply({
    summary: toByteString(summary),
    since: VERSION,
    group: 'generic',
    arguments: argumentDocs,
  })
}
