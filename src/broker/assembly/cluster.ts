import type { Network } from '../../base/network.ts'
import { nodeNetwork } from '../../base/node-network.ts'
import { ownHostTowards } from '../../base/own-host.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import { findMeta } from '../../storage/directory/directory-meta.ts'
import { JOURNAL_NAME, JOURNAL_SNAPSHOT_NAME } from '../../storage/files/file-names.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { loadJournal } from '../../storage/journal/journal-loader.ts'
import { AddressBook } from '../cluster/address-book.ts'
import { ClaimReceiver, rejectIfMarked } from '../cluster/address-claims.ts'
import { checkCluster } from '../cluster/cluster-check.ts'
import { ClusterMember } from '../cluster/cluster-member.ts'
import { type BrokerIdentity, identify } from '../cluster/joining.ts'
import type { Replication } from '../cluster/replication.ts'
import type { Endpoint } from '../metadata/broker-image.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { formatHostAndPort, hostAndPortOf, isLoopback } from '../options/host-and-port.ts'
import { isWildcard } from '../options/listeners.ts'
import type { BrokerSettings, ClientPort, ClockedSettings } from './broker-settings.ts'
import { storedBrokers } from './stored-brokers.ts'

/** Finds out which broker of which cluster this is, by what its directory says or the cluster that it joins. */
export async function identityOf(settings: BrokerSettings): Promise<BrokerIdentity> {
  const { options, environment, logger, fileSystem = nodeFileSystem } = settings
  const network = settings.encryptedNetwork ?? settings.network ?? nodeNetwork
  await rejectIfMarked(fileSystem, options.dataDirectory)
  const isMember = await hasMetadataLog(fileSystem, options.dataDirectory)
  await refuseWithoutJournal(settings, isMember)
  if (isMember) await checkCluster({ options, environment, network, fileSystem })
  // The default broker starts without this delay. If a claim arrives later, its ClaimReceiver stops it.
  const listensForClaims = hasFixedPeerPort(options) && settings.mayBeAlone !== true
  const identity = await identify({
    options,
    environment,
    logger,
    network,
    fileSystem,
    isMember,
    listensForClaims,
  })
  if (!isMember) return identity
  return {
    ...identity,
    directoryId: await lostDirectoryId(fileSystem, options.dataDirectory, identity.nodeId),
  }
}

/**
 * The directory ID in a single broker's last registration, if both meta.properties and the journal are lost. Under a
 * new ID, the metadata would treat every local log as a lost replica.
 */
async function lostDirectoryId(
  fileSystem: FileSystem,
  dataDirectory: string,
  nodeId: number,
): Promise<Uuid | undefined> {
  if ((await fileSystem.stat(`${dataDirectory}/${JOURNAL_NAME}`))?.byteLength) return undefined
  if ((await findMeta(fileSystem, dataDirectory)) !== null) return undefined
  return (await storedBrokers(fileSystem, dataDirectory)).get(nodeId)?.directoryId ?? undefined
}

/** A broker on a randomly chosen port cannot be the replacement of a broker at a known address. */
function hasFixedPeerPort({ peerListener }: BrokerOptions): boolean {
  return peerListener !== null && peerListener.port !== 0
}

function isPeerPortAuthenticated(options: BrokerOptions): boolean {
  return options.get('peer.secret') !== null || options.protocolOf('PEER').endsWith('SSL')
}

/** Starts handling the address claims of other clusters. Returns null if this broker has no address to claim. */
export function receiveClaims(
  { options, environment, logger, fileSystem = nodeFileSystem }: BrokerSettings,
  { member, isFounder }: { readonly member: ClusterMember | null; readonly isFounder: boolean },
  metadata: MetadataNode,
): ClaimReceiver | null {
  if (member === null || !hasFixedPeerPort(options)) return null
  const { image } = metadata
  // A cluster that shrinks to one broker is not new again: the removed brokers would stop it with their claims.
  let isNewAndAlone = isFounder && image.brokers.size === 1
  metadata.subscribe(() => {
    isNewAndAlone &&= image.brokers.size === 1
  })
  return new ClaimReceiver({
    ...{ fileSystem, environment, logger },
    peers: member.peers,
    clusterId: image.clusterId,
    dataDirectory: options.dataDirectory,
    isAuthenticated: isPeerPortAuthenticated(options),
    isNewAndAlone: () => isNewAndAlone,
  })
}

/**
 * Whether the directory has a metadata log. One that was being made when the first start ended is none, and is taken away: its broker
 * would believe that it is a cluster by itself. A log that the journal lists counts even if its directory is missing.
 */
async function hasMetadataLog(fileSystem: FileSystem, dataDirectory: string): Promise<boolean> {
  const path = `${dataDirectory}/${METADATA_TOPIC}-0`
  const exists = (await fileSystem.stat(path)) !== null
  const names = exists ? await fileSystem.list(path) : []
  // Only the journal knows of a log that has no file yet; where it is gone altogether that is another matter.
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
 * a broker of a cluster whose journal is gone has forgotten its votes, and what it has told others that it holds. Its logs are not
 * taken up as those that come from elsewhere are: each would believe that it is the only copy. @throws StorageError
 */
async function refuseWithoutJournal(
  { options, logger, fileSystem = nodeFileSystem }: BrokerSettings,
  isMember: boolean,
): Promise<void> {
  const { dataDirectory } = options
  const { members } = await AddressBook.open(fileSystem, dataDirectory, logger)
  if (members.length === 0 && !isMember) return
  const names = await fileSystem.list(dataDirectory)
  // An empty file counts as missing, except on a broker that stopped while it was joining.
  for (const name of names.filter(
    (one) => one.startsWith(JOURNAL_NAME) || one.startsWith(JOURNAL_SNAPSHOT_NAME),
  ))
    if (!isMember || (await fileSystem.stat(`${dataDirectory}/${name}`))?.byteLength) return
  // The address book may have been lost together with the journal.
  if (members.length === 0 && (await storedBrokers(fileSystem, dataDirectory)).size <= 1) return
  throw new StorageError(
    'corrupt',
    `${dataDirectory}/${JOURNAL_NAME}`,
    "the journal file is missing, so this broker's Raft terms and votes are lost: restart the broker with an empty data directory, as after a disk replacement",
  )
}

/** Opens the listener for other brokers. Rejects where its address cannot be had; null where the broker may go on without it. */
export async function openMember(
  settings: ClockedSettings,
  directory: DataDirectory,
  replication: Replication,
  { members, hasJoined }: BrokerIdentity,
): Promise<ClusterMember | null> {
  const { options, environment, logger, fileSystem = nodeFileSystem } = settings
  const network = settings.encryptedNetwork ?? settings.network ?? nodeNetwork
  const { clusterId, directoryId } = directory
  try {
    const host = await peerHost(options, settings.network ?? nodeNetwork)
    const addresses = await AddressBook.open(fileSystem, directory.path, logger)
    for (const other of members) addresses.note(other)
    await addresses.saved()
    const own = { clusterId, directoryId, host, clock: settings.clock }
    const setting = { options, environment, logger, network, replication, addresses, ...own }
    const member = await ClusterMember.open(setting)
    if (!isPeerPortAuthenticated(options) && !isLoopback(options.peerListener!.host))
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
    const isAlone = directory.get(METADATA_TOPIC, 0)?.replica.hasOtherVoters !== true
    if (settings.mayBeAlone !== true || hasJoined || !isAlone) throw error
    const reason = error instanceof Error ? error.message : String(error)
    logger.warn(
      'failed to open the inter-broker listener; running standalone, and other brokers cannot join',
      { address: options.get('peer.listener'), reason },
    )
    return null
  }
}

/** The host by which other brokers find this one where it listens on every interface: as those see it that it is to join. */
async function peerHost(options: BrokerOptions, network: Network): Promise<string> {
  const { host } = options.peerListener!
  if (!isWildcard(host) || network !== nodeNetwork) return host
  const [other] = options.get('peer.join') ?? []
  return ownHostTowards(other === undefined ? null : hostAndPortOf(other).host)
}

/** The addresses of this broker that clients hear from other brokers, by listener. */
export async function endpointsOf(
  { options, network = nodeNetwork }: BrokerSettings,
  listeners: readonly ClientPort[],
): Promise<Endpoint[]> {
  const isEverywhere = options.listeners.some(({ host }) => isWildcard(host))
  const ownHost = isEverywhere && network === nodeNetwork ? await ownHostTowards(null) : '127.0.0.1'
  return options.listeners.map(({ name, host }, index) => {
    const localHost = isWildcard(host) ? ownHost : host
    const bound = { localHost, localPort: listeners[index]!.port }
    return { listener: name, ...options.advertisedAddress(name, bound) }
  })
}
