import { requestFromMillrace } from '../../broker/mirror/control/link-api.ts'
import { LinkError } from '../../broker/mirror/control/link-problem.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import { isKeyErasure, type KeyErasure } from '../../model/broker/erasure.ts'
import { LINK_ACL_TOPIC } from '../../model/broker/link.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { sha256Hex } from '../repository/pack-file-writer.ts'
import { RecoveryError } from './recovery-target.ts'

/** The erasure requests of the cluster into which a topic is recovered. */
export interface TargetErasures {
  /** By request ID, the topic name for which the cluster has listed it. */
  readonly names: ReadonlyMap<string, string>
  /** Why the list can be incomplete, or null. */
  readonly doubt: string | null
}

/**
 * Lists the requests that cover a topic with one of these names, with the private API of links. Apache Kafka has none.
 * A missing permission is not an error, because it must not prevent a recovery.
 * @throws ClientError
 */
export async function listTargetErasures(
  cluster: Cluster,
  topics: readonly string[],
): Promise<TargetErasures> {
  const denied = `you need 'read' on the topics ${LINK_ACL_TOPIC} and ${topics[0]}, and a connection without a Kafka proxy`
  const names = new Map<string, string>()
  let doubt: string | null = null
  for (const name of topics) {
    const request = { topics: [{ name, digest: '' }] }
    const response = await requestFromMillrace(cluster, 'ListLinkErasures', request).catch(
      (error: unknown) => {
        if (!(error instanceof LinkError)) throw error
        doubt = denied
      },
    )
    if (response?.hasInvalidRequests) doubt = "one of them is invalid; see 'millrace cluster health'"
    for (const { errorCode, requests } of response?.topics ?? []) {
      if (errorCode !== ERROR_CODES.NONE) doubt = denied
      for (const { id } of requests) if (!names.has(id)) names.set(id, name)
    }
  }
  return { names, doubt }
}

/**
 * Resolves to a listed request, with one entry for the recovered topic. Its `endOffsets` are empty if the cluster did not
 * have the topic with this ID at the time.
 * @throws ClientError or RecoveryError
 */
export async function readTargetErasure(
  cluster: Cluster,
  id: string,
  name: string,
  topicId: string,
): Promise<KeyErasure> {
  const response = await requestFromMillrace(cluster, 'DescribeLinkErasure', {
    id,
    topics: [{ name, topicId }],
  })
  const erasure = response && {
    kind: 'keys',
    id,
    createdMs: response.createdMs,
    salt: response.salt.toString('base64'),
    hashes: response.hashes.toString('base64'),
    topics: response.topics.map(({ endOffsets, partitions }) => ({
      id: topicId,
      name,
      endOffsets,
      offsets: partitions?.map(({ offsets }) => offsets),
    })),
  }
  if (isKeyErasure(erasure) && erasure.topics.length === 1) return erasure
  throw new RecoveryError(`the cluster has sent an invalid erasure request ${id}`)
}

/** Returns a text that differs if the lists do. Unlike a list, it always fits into the stored progress. */
export function digestOfErasures({ names, doubt }: TargetErasures): string {
  const text = JSON.stringify([[...names.keys()].sort(), doubt])
  return sha256Hex(Buffer.from(text)).slice(0, 22)
}

/**
 * Returns a message about the requests that a recovery has applied, given the lists at the start and the end of this run.
 * @param firstDigest that of the first run's list. The records of that run lack only those requests.
 */
export function describeErasures(
  target: string,
  firstDigest: string,
  before: TargetErasures,
  after: TargetErasures,
): string {
  const remedy = `so ${target} can have erased records: erase their keys again`
  const doubt = before.doubt ?? after.doubt
  if (doubt !== null) return `could not read all erasure requests of this cluster (${doubt}), ${remedy}`
  const added = [...after.names.keys()].find((id) => !before.names.has(id))
  if (added !== undefined) return `erasure request ${added} came during the recovery, ${remedy}`
  if (digestOfErasures(before) !== firstDigest)
    return `an erasure request has expired, was unreadable or came during the recovery, ${remedy}`
  return `applied the erasure requests in the backups, and the ${before.names.size} that this cluster has for the topic`
}
