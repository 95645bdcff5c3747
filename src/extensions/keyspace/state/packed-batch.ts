import type { Owner } from '../../../model/security/owner.ts'
import type { CompactForm } from '../../../state-machine/service/compact-form.ts'
import { LARGE_VALUE_LEVEL } from '../store/limits.ts'
import type { Batch, KeyspaceCommand, KeyspaceReply, Pipeline, Request } from './keyspace-command.ts'
import { packStrings, unpackStrings } from './long-strings.ts'

/** A batch as it is forwarded. Without pipelining, the field names of a `Pipeline` outweigh its request. */
interface PackedBatch extends Omit<Batch, 'kind' | 'pipelines'> {
  readonly kind: 'packed-batch'
  /** The callers of the batch, each listed once for a run of consecutive pipelines. */
  readonly callers: readonly Owner[]
  readonly pipelines: readonly (readonly [
    callerIndex: number,
    database: number,
    isResp3: boolean,
    requests: readonly Request[],
    isDeferred: boolean,
  ])[]
}

/** Forwards a batch as a `PackedBatch`, and long strings as Buffers. */
export const COMPACT_BATCHES: CompactForm<KeyspaceCommand, KeyspaceReply, PackedBatch, KeyspaceReply> = {
  packCommand: (command, level) =>
    command.kind === 'batch' ? packStringsAt(packBatch(command), level) : command,
  unpackCommand: (command) =>
    command.kind === 'packed-batch' ? unpackBatch(unpackStrings(command)) : command,
  packReply: packStringsAt,
  unpackReply: unpackStrings,
}

function packStringsAt<Message>(message: Message, featureLevel: number): Message {
  return featureLevel < LARGE_VALUE_LEVEL ? message : packStrings(message)
}

/** Converts a batch to the form in which it is forwarded. */
export function packBatch(batch: Batch): PackedBatch {
  const callers: Owner[] = []
  const pipelines = batch.pipelines.map(({ caller, database, isResp3, requests, isDeferred = false }) => {
    if (!isSameCaller(caller, callers.at(-1))) callers.push(caller)
    return [callers.length - 1, database, isResp3, requests, isDeferred] as const
  })
  return { ...batch, kind: 'packed-batch', callers, pipelines }
}

/** Restores a forwarded batch on the leader. */
export function unpackBatch({ callers, ...batch }: PackedBatch): Batch {
  const pipelines = batch.pipelines.map(([index, database, isResp3, requests, isDeferred]): Pipeline => {
    const pipeline = { caller: callers[index]!, database, isResp3, requests }
    return isDeferred ? { ...pipeline, isDeferred } : pipeline
  })
  return { ...batch, kind: 'batch', pipelines }
}

/** Compares the fields that `callerOf` sets. Scopes are compared by identity, which is safe and cheap. */
function isSameCaller(a: Owner, b: Owner | undefined): boolean {
  return a.name === b?.name && a.clientHost === b.clientHost && a.scope === b.scope
}
