import type { Owner } from '../../../model/security/owner.ts'
import type { Batch, PackedBatch, Pipeline } from './keyspace-command.ts'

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
