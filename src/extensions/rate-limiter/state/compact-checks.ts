import type { CompactForm } from '../../../state-machine/service/compact-form.ts'
import {
  type PackedChecks,
  type PackedResults,
  packChecks,
  packResults,
  unpackChecks,
  unpackResults,
} from '../checks/packed-checks.ts'
import type { LimiterCommand, LimiterReply } from './limiter-machine.ts'

type PackedCommand = { readonly kind: 'check'; readonly domain: string; readonly packed: PackedChecks }
type PackedReply = { readonly packed: PackedResults; readonly nowMs: number; readonly isByKey: boolean }

/** Forwards checks and their results as flat arrays. */
export const COMPACT_CHECKS: CompactForm<LimiterCommand, LimiterReply, PackedCommand, PackedReply> = {
  packCommand: (command) =>
    command.kind === 'check'
      ? { kind: 'check', domain: command.domain, packed: packChecks(command.checks) }
      : command,
  unpackCommand: (command) =>
    'packed' in command
      ? { kind: 'check', domain: command.domain, checks: unpackChecks(command.packed) }
      : command,
  packReply: (reply) =>
    'results' in reply
      ? { packed: packResults(reply.results), nowMs: reply.nowMs, isByKey: reply.isByKey === true }
      : reply,
  unpackReply: (reply) =>
    'packed' in reply
      ? { results: unpackResults(reply.packed), nowMs: reply.nowMs, isByKey: reply.isByKey }
      : reply,
}
