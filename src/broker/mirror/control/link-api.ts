import { throwOnError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { Connection, RequestFields } from '../../../kafka-client/connection/connection.ts'
import { LINK_ACL_TOPIC } from '../../../model/broker/link.ts'
import type { IncomingResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { RELEASE_FEATURE } from '../../metadata/features.ts'
import { LinkError } from './link-problem.ts'

type LinkApi = 'ListLinkErasures' | 'DescribeLinkErasure' | 'ReportLinkErasure' | 'DescribeLinkRoles'

const SOFTWARE = { clientSoftwareName: 'millrace', clientSoftwareVersion: 'link' }
const DENIED = `the source denied access to its erasure requests and roles, so erased records would stay in the mirrors: run 'millrace acl add User:NAME --allow read --topic ${LINK_ACL_TOPIC}' there for the link's user`

/** The connections whose broker is known not to be Millrace. */
const foreign = new WeakSet<Connection>()

/**
 * Sends a request of a private API (ADR 110). Resolves to null, and does not send it, if the source is not Millrace.
 * @throws ClientError, or LinkError if the link's user lacks the link permission, or the source hides the API
 */
export async function requestFromMillrace<Name extends LinkApi>(
  source: Cluster,
  api: Name,
  request: RequestFields<Name>,
): Promise<IncomingResponseOf<Name> | null> {
  const connection = await source.anyConnection()
  if (!connection.supports(api)) {
    await requireForeign(connection, api)
    return null
  }
  const response = await connection.request(api, request)
  const { errorCode, errorMessage } = response as IncomingResponseOf<LinkApi>
  if (errorCode === ERROR_CODES.TOPIC_AUTHORIZATION_FAILED) throw new LinkError('conflict', DENIED)
  throwOnError(errorCode, `send ${api} to the source`, errorMessage)
  return response
}

/** A proxy can remove the API keys that it does not know. The source would then seem to have no erasure requests. */
async function requireForeign(connection: Connection, api: LinkApi): Promise<void> {
  if (foreign.has(connection)) return
  const { errorCode, finalizedFeatures } = await connection.request('ApiVersions', SOFTWARE)
  throwOnError(errorCode, "read the source's features")
  if (finalizedFeatures.some(({ name }) => name === RELEASE_FEATURE))
    throw new LinkError(
      'conflict',
      `the source is a Millrace cluster, but does not offer ${api}: connect without a Kafka proxy, and run the same release in both clusters`,
    )
  foreign.add(connection)
}
