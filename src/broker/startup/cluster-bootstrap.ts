import { messageOf } from '../../base/errors.ts'
import { localAddressFor } from '../../base/local-address.ts'
import type { Logger } from '../../base/logger.ts'
import type { Network } from '../../base/network.ts'
import { nodeNetwork } from '../../base/node-network.ts'
import type { Uuid } from '../../base/uuid.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import { readMetaProperties } from '../../storage/directory/directory-identity.ts'
import { JOURNAL_NAME, JOURNAL_SNAPSHOT_NAME } from '../../storage/files/file-names.ts'
import { type FileSystem, readFileIfExists } from '../../storage/files/file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { loadJournal } from '../../storage/journal/journal-loader.ts'
import type { ClientListener } from '../broker-settings.ts'
import { ClusterMember } from '../cluster/cluster-member.ts'
import { AddressBook } from '../cluster/membership/address-book.ts'
import {
  type BrokerIdentity,
  type PeerBroker,
  resolveBrokerIdentity,
  verifyClusterId,
} from '../cluster/membership/cluster-join.ts'
import { AddressClaimReceiver, rejectIfMarked } from '../cluster/membership/peer-address-conflicts.ts'
import type { ReplicationTransport } from '../cluster/replication-transport.ts'
import type { BrokerEndpoint, BrokerImage } from '../metadata/broker-image.ts'
import { decodeMetadataBatches } from '../metadata/decode-metadata-batches.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { formatHostAndPort, isLoopback, parseHostAndPort } from '../options/host-and-port.ts'
import { isWildcard } from '../options/listeners.ts'
import type { BrokerComponents, ResolvedSettings } from './broker-components.ts'

/**
 * Determines this broker's node ID and cluster ID, either from its data directory or from the cluster that it
 * joins.
 */
export async function establishBrokerIdentity(settings: ResolvedSettings): Promise<BrokerIdentity> {
  const { options, fileSystem } = settings
  const { isMember, members } = await checkMembershipFiles(fileSystem, options.dataDirectory, settings.logger)
  if (isMember) await verifyClusterId(settings, members.length === 0)
  // A broker with the default peer listener does not wait for address claims. If one arrives later,
  // `AddressClaimReceiver` stops the broker.
  const listensForClaims = hasFixedPeerPort(options) && settings.isPeerListenerOptional !== true
  const identity = await resolveBrokerIdentity({ ...settings, isMember, listensForClaims })
  if (!isMember) return identity
  return {
    ...identity,
    directoryId: await recoverDirectoryId(fileSystem, options.dataDirectory, identity.nodeId),
  }
}

/**
 * Reads whether a data directory belongs to a cluster, and its other brokers.
 * @throws StorageError or AddressConflictError if a broker must not start with this directory
 */
export async function checkMembershipFiles(fileSystem: FileSystem, dataDirectory: string, logger: Logger) {
  await rejectIfMarked(fileSystem, dataDirectory)
  const isMember = await hasMetadataLog(fileSystem, dataDirectory)
  const { members } = await AddressBook.open(fileSystem, dataDirectory, logger)
  await failIfJournalLost(fileSystem, dataDirectory, isMember, members)
  return { isMember, members }
}

/**
 * Returns the directory ID from a single broker's last registration if both meta.properties and the Raft
 * journal are lost, and undefined otherwise. With a new ID, the metadata would treat every local log as a
 * lost replica.
 */
async function recoverDirectoryId(
  fileSystem: FileSystem,
  dataDirectory: string,
  nodeId: number,
): Promise<Uuid | undefined> {
  if ((await fileSystem.stat(`${dataDirectory}/${JOURNAL_NAME}`))?.byteLength) return undefined
  if ((await readMetaProperties(fileSystem, dataDirectory)) !== null) return undefined
  return (await readRegisteredBrokers(fileSystem, dataDirectory)).get(nodeId)?.directoryId ?? undefined
}

/**
 * Returns whether the inter-broker port is fixed. A broker on a random port cannot be the replacement of a
 * broker at a known address.
 */
function hasFixedPeerPort({ peerListener }: BrokerOptions): boolean {
  return peerListener !== null && peerListener.port !== 0
}

/**
 * Starts handling address claims, the messages in which another cluster reports that this broker's address
 * belongs to one of its members. Returns null if this broker has no fixed inter-broker port.
 */
export function startAddressClaimReceiver(
  { options, environment, logger, fileSystem }: ResolvedSettings,
  { member, identity, metadata }: Pick<BrokerComponents, 'member' | 'identity' | 'metadata'>,
): AddressClaimReceiver | null {
  if (member === null || !hasFixedPeerPort(options)) return null
  const { image } = metadata
  // A cluster that shrinks to one broker is not new again: the removed brokers would stop it with their
  // claims.
  let isNewSingleBroker = identity.isBootstrapping && image.brokers.size === 1
  metadata.subscribe(() => {
    isNewSingleBroker &&= image.brokers.size === 1
  })
  return new AddressClaimReceiver({
    fileSystem,
    environment,
    logger,
    peers: member.peers,
    clusterId: image.clusterId,
    dataDirectory: options.dataDirectory,
    isAuthenticated: options.isPeerPortAuthenticated,
    isNewAndAlone: () => isNewSingleBroker,
  })
}

/**
 * Returns whether the data directory has a metadata log. A log that the Raft journal lists counts even if its
 * directory is missing.
 *
 * Deletes a partly created log that an interrupted first start left behind. Otherwise the broker would
 * consider itself a single-broker cluster.
 */
async function hasMetadataLog(fileSystem: FileSystem, dataDirectory: string): Promise<boolean> {
  const path = `${dataDirectory}/${METADATA_TOPIC}-0`
  const exists = (await fileSystem.stat(path)) !== null
  const names = exists ? await fileSystem.list(path) : []
  // A log without segment files is recorded only in the Raft journal. `failIfJournalLost` handles a missing
  // journal.
  if (
    names.some((name) => name.endsWith('.log')) ||
    (await fileSystem.stat(`${dataDirectory}/${JOURNAL_NAME}`)) === null
  )
    return exists
  const { groups } = await loadJournal(fileSystem, dataDirectory)
  for (const { topic } of groups.values()) if (topic === METADATA_TOPIC) return true
  if (exists) await fileSystem.removeDirectory(path)
  return false
}

/**
 * Prevents a member of a multi-broker cluster from starting without its Raft journal.
 *
 * Such a broker has lost its votes and the record of what it acknowledged. Its logs must not be imported like
 * logs copied from elsewhere, because each would consider itself the only replica.
 * @throws StorageError `corrupt` if the journal is missing
 */
async function failIfJournalLost(
  fileSystem: FileSystem,
  dataDirectory: string,
  isMember: boolean,
  members: readonly PeerBroker[],
): Promise<void> {
  if (members.length === 0 && !isMember) return
  const names = await fileSystem.list(dataDirectory)
  // An empty file counts as missing, except on a broker that stopped while it was joining.
  for (const name of names.filter(
    (fileName) => fileName.startsWith(JOURNAL_NAME) || fileName.startsWith(JOURNAL_SNAPSHOT_NAME),
  ))
    if (!isMember || (await fileSystem.stat(`${dataDirectory}/${name}`))?.byteLength) return
  // The stored peer addresses may have been lost together with the journal, so also check the metadata log.
  if (members.length === 0 && (await readRegisteredBrokers(fileSystem, dataDirectory)).size <= 1) return
  throw new StorageError(
    'corrupt',
    `${dataDirectory}/${JOURNAL_NAME}`,
    "the journal file is missing, so this broker's Raft terms and votes are lost: restart the broker with an empty data directory, as after a disk replacement, but keep this one, which has the only copy of any unreplicated partition",
  )
}

/**
 * Opens the inter-broker listener and returns this broker's cluster membership. If the address cannot be
 * bound, resolves to null if the broker may run standalone, and rejects otherwise.
 */
export async function openClusterMember(
  settings: ResolvedSettings,
  { directory, identity, registry }: Pick<BrokerComponents, 'directory' | 'identity' | 'registry'>,
  replication: ReplicationTransport,
  network: Network,
): Promise<ClusterMember | null> {
  const { options, logger, fileSystem } = settings
  const { clusterId, directoryId } = directory
  try {
    const host = await resolvePeerHost(options, settings.network)
    const addresses = await AddressBook.open(fileSystem, directory.path, logger)
    for (const peer of identity.members) addresses.set(peer)
    await addresses.flush()
    const context = { ...settings, network, replication, addresses, registry, clusterId, directoryId, host }
    const member = await ClusterMember.open(context)
    if (!options.isPeerPortAuthenticated && !isLoopback(options.peerListener!.host))
      logger.warn(
        'the inter-broker listener has no authentication, so any host that reaches it can act as a broker; set the same peer.secret on all brokers, or firewall the port',
        { address: options.get('peer.listener') },
      )
    if (isWildcard(options.peerListener!.host) && options.get('peer.advertised.listener') === null) {
      const address = formatHostAndPort(member.address)
      logger.info(
        "advertising this broker's address to other brokers; set peer.advertised.listener to override it",
        {
          address,
        },
      )
    }
    return member
  } catch (error) {
    const isOnlyVoter = directory.get(METADATA_TOPIC, 0)?.replica.hasOtherVoters !== true
    const isOptional = settings.isPeerListenerOptional === true && settings.supervision === undefined
    if (!isOptional || identity.hasJoined || !isOnlyVoter) throw error
    const reason = messageOf(error)
    logger.warn(
      'failed to open the inter-broker listener; running standalone, and other brokers cannot join',
      { address: options.get('peer.listener'), reason },
    )
    return null
  }
}

/**
 * Returns the host at which other brokers reach this one. For a wildcard listener, this is the local address
 * on the route to the first `peer.join` broker.
 */
async function resolvePeerHost(options: BrokerOptions, network: Network): Promise<string> {
  const { host } = options.peerListener!
  if (!isWildcard(host) || network !== nodeNetwork) return host
  const [seedAddress] = options.get('peer.join') ?? []
  return localAddressFor(seedAddress === undefined ? null : parseHostAndPort(seedAddress).host)
}

/** Returns the advertised address of each Kafka listener, which other brokers pass on to clients. */
export async function resolveAdvertisedEndpoints(
  { options, network }: ResolvedSettings,
  listeners: readonly ClientListener[],
): Promise<BrokerEndpoint[]> {
  const hasWildcardListener = options.listeners.some(({ host }) => isWildcard(host))
  const detectedHost =
    hasWildcardListener && network === nodeNetwork ? await localAddressFor(null) : '127.0.0.1'
  return options.listeners.map(({ name, host }, index) => {
    const localHost = isWildcard(host) ? detectedHost : host
    const bound = { localHost, localPort: listeners[index]!.port }
    return { listener: name, ...options.advertisedAddress(name, bound) }
  })
}

/**
 * Returns the brokers that are registered in the metadata log of a data directory. Reads the segment files
 * directly, because opening the log without a Raft journal would import it as a foreign log.
 */
async function readRegisteredBrokers(
  fileSystem: FileSystem,
  dataDirectory: string,
): Promise<ReadonlyMap<number, BrokerImage>> {
  const brokers = new Map<number, BrokerImage>()
  const path = `${dataDirectory}/${METADATA_TOPIC}-0`
  for (const name of (await fileSystem.list(path)).filter((fileName) => fileName.endsWith('.log')).sort()) {
    const bytes = (await readFileIfExists(fileSystem, `${path}/${name}`))!
    const range = { from: Number.parseInt(name, 10), to: Number.MAX_SAFE_INTEGER, epoch: null }
    const end = findValidBatchPrefix(bytes, 0, bytes.length, range).position
    for (const event of decodeMetadataBatches(bytes.subarray(0, end))) {
      if (event.kind === 'broker-registered') brokers.set(event.broker.id, event.broker)
      if (event.kind === 'broker-unregistered') brokers.delete(event.brokerId)
    }
  }
  return brokers
}
