import type { Environment } from '../../base/environment.ts'
import type { Network } from '../../base/network.ts'
import { uuidFromRandom, uuidFromString } from '../../base/uuid.ts'
import { readMetaProperties } from '../../storage/directory/directory-identity.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { HANDSHAKE_FEATURES } from '../metadata/features.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { parseHostAndPort } from '../options/host-and-port.ts'
import { requestAsNonMember } from '../peers/non-member-connection.ts'
import { PeerRejectedError } from '../peers/peer-rejected-error.ts'

/** A request name that no broker serves. Only the result of the connection handshake matters. */
const PROBE_REQUEST = 'handshake-probe'
const PROBE_MS_MAX = 1000

/**
 * Verifies that an initialized data directory belongs to the cluster given in `peer.join`. Otherwise two
 * separate clusters would run unnoticed. Unreachable brokers are ignored.
 * @throws `PeerRejectedError` if the directory belongs to a different cluster
 */
export async function verifyClusterId(context: {
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly network: Network
  readonly fileSystem: FileSystem
}): Promise<void> {
  const { options, environment, network, fileSystem } = context
  const addresses = options.get('peer.join') ?? []
  const meta = addresses.length === 0 ? null : await readMetaProperties(fileSystem, options.dataDirectory)
  const directoryId = uuidFromString(meta?.directoryId ?? '')
  if (meta === null || directoryId === null) return
  const { clusterId, nodeId } = meta
  const incarnation = uuidFromRandom(environment.randomBytes(16))
  const identity = { clusterId, nodeId, directoryId, incarnation, features: HANDSHAKE_FEATURES }
  const peer = { network, environment, identity, secret: options.get('peer.secret') }
  const probes = addresses.map(async (address) => {
    const request = { ...parseHostAndPort(address), name: PROBE_REQUEST, body: null, timeoutMs: PROBE_MS_MAX }
    await requestAsNonMember(peer, request).catch((error: unknown) => {
      if (error instanceof PeerRejectedError && error.rejection === 'wrong-cluster') throw error
    })
  })
  await Promise.all(probes)
}
