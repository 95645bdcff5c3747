import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { keyword } from './arguments.ts'
import { BLOCKING_COMMANDS } from './blocking-pops.ts'
import type { Command } from './command.ts'
import { EXPIRY_COMMANDS } from './expiry.ts'
import { HASH_COMMANDS } from './hashes.ts'
import { HYPERLOGLOG_COMMANDS } from './hyperloglogs.ts'
import { KEY_COMMANDS } from './keys.ts'
import { LIST_COMMANDS } from './lists.ts'
import { SERVER_COMMANDS } from './server.ts'
import { SET_COMMANDS } from './sets.ts'
import { SORTED_SET_COMMANDS } from './sorted-sets.ts'
import { STRING_COMMANDS } from './strings.ts'

/** The commands, by their heading in the command reference. */
export const COMMAND_GROUPS = {
  'Strings and numbers': STRING_COMMANDS,
  Keys: KEY_COMMANDS,
  Expiry: EXPIRY_COMMANDS,
  Hashes: HASH_COMMANDS,
  Lists: LIST_COMMANDS,
  Sets: SET_COMMANDS,
  'Sorted sets': SORTED_SET_COMMANDS,
  'Blocking commands': BLOCKING_COMMANDS,
  HyperLogLog: HYPERLOGLOG_COMMANDS,
  Server: SERVER_COMMANDS,
}

export const COMMANDS: readonly Command[] = Object.values(COMMAND_GROUPS).flat()

/** Has the upper-case names too, so that most requests need no case conversion. */
const COMMANDS_BY_NAME = new Map(
  COMMANDS.flatMap((command) =>
    [command.name, command.name.toUpperCase()].map((name) => [name, command] as const),
  ),
)

/** Finds a command by its name, in any case. */
export function findCommand(name: ByteString): Command | undefined {
  return COMMANDS_BY_NAME.get(name) ?? COMMANDS_BY_NAME.get(keyword(name))
}
