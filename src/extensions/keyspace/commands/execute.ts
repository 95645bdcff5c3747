import { type ErrorReply, OK, type Reply } from '../../../endpoint/resp-reply.ts'
import { arityError } from './arguments.ts'
import { type Arguments, accessError, type Command, type CommandContext, CommandError } from './command.ts'
import { findCommand } from './command-table.ts'

const WORK_PER_ITEM = 1 / 8
const WORK_PER_BYTE = 1 / 1024
/** A status or error is searched for line breaks. */
const WORK_PER_LINE_BYTE = 1 / 64

/** Limits `checkAccess` to the checks that need no ACLs. */
export const NO_DENIALS = { denial: () => undefined }

/**
 * Checks the arity and the ACLs of a command, and runs it. A command that returns an error has changed nothing.
 * If it throws `LimitError`, the caller must roll back the store.
 * @param isAuthorized True if `checkAccess` has passed for these arguments, with the current ACLs.
 */
export function execute<Context extends CommandContext>(
  args: Arguments,
  context: Context,
  command: Command<Context> | undefined = findCommand(args[0]!),
  isAuthorized = false,
): Reply {
  let bytes = 0
  for (let index = 0; index < args.length; index++) bytes += args[index]!.length
  context.spend((args.length + 1) * WORK_PER_ITEM + bytes * WORK_PER_BYTE)
  if (command === undefined) return { error: `ERR unknown command '${args[0]!.slice(0, 128)}'` }
  try {
    if (!hasValidArity(command, args.length)) throw arityError(command.name)
    const reply =
      checkAccess(command, args, isAuthorized ? NO_DENIALS : context) ?? command.run(args, context)
    context.spend(workOf(reply))
    return reply
  } catch (thrown) {
    if (!(thrown instanceof CommandError)) throw thrown
    context.spend(2)
    return { error: thrown.error }
  }
}

/** `argumentCount` includes the name of the command. */
export function hasValidArity({ arity }: Pick<Command, 'arity'>, argumentCount: number): boolean {
  return arity < 0 ? argumentCount >= -arity : argumentCount === arity
}

/** Returns a NOPERM error unless the caller has every permission that the command needs. */
export function checkAccess(
  command: Pick<Command, 'keys' | 'checkOtherAccess'>,
  args: Arguments,
  context: Pick<CommandContext, 'denial'>,
): ErrorReply | undefined {
  for (let range = 0; range < command.keys.length; range++) {
    const { first, last, step, access } = command.keys[range]!
    const end =
      last === 'counted' ? first + Number(args[first - 1]) : (last < 0 ? args.length + last : last) + 1
    for (let index = first; index < end && index < args.length; index += step) {
      const error =
        (access === 'read' ? undefined : accessError(context, 'write', 'key', args[index]!)) ??
        (access === 'write' ? undefined : accessError(context, 'read', 'key', args[index]!))
      if (error !== undefined) return error
    }
  }
  return command.checkOtherAccess?.(args, context)
}

/** The cost of encoding a reply. Charging it also limits the size of a reply. */
function workOf(value: Reply): number {
  if (typeof value === 'string') return WORK_PER_ITEM + value.length * WORK_PER_BYTE
  if (typeof value !== 'object' || value === null || value === OK) return WORK_PER_ITEM
  if ('length' in value) {
    let work = WORK_PER_ITEM
    for (const item of value) work += workOf(item)
    return work
  }
  if ('status' in value) return WORK_PER_ITEM + value.status.length * WORK_PER_LINE_BYTE
  if ('error' in value) return WORK_PER_ITEM + value.error.length * WORK_PER_LINE_BYTE
  if ('map' in value) return workOf(value.map)
  if ('set' in value) return workOf(value.set)
  return 'pairs' in value ? workOf(value.pairs) : WORK_PER_ITEM
}
