import { rethrowAssertion } from '../../base/assert.ts'
import type { ErrorBoundary } from '../../base/error-boundary.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { anyValue } from '../../base/peer-schemas.ts'
import { withTimeout } from '../../base/timing.ts'
import type { Uuid } from '../../base/uuid.ts'
import { onePerHost } from '../../model/broker/host.ts'
import { SERVICE_MESSAGE_BYTES_MAX } from '../../model/broker/large-values.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { DirectoryHealth } from '../../storage/files/directory-health.ts'
import { ROLLBACK_NAME } from '../../storage/files/file-names.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { type BrokerImage, hostOfBroker, type PeerAddress, servesClients } from '../metadata/broker-image.ts'
import { HANDSHAKE_FEATURES, validateHandshakeFeatures } from '../metadata/features.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataChange } from '../metadata/metadata-image.ts'
import type { BrokerAddresses, MetadataNode } from '../metadata/metadata-node.ts'
import { obsolescenceOf } from '../metadata/planning/broker-replacement.ts'
import { brokerStatesOf } from '../metadata/planning/broker-states.ts'
import { parseHostAndPort } from '../options/host-and-port.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ReplicationThrottleRules } from '../partition/replication-throttle.ts'
import type { ReplicaSource } from '../partition/segment-repairer.ts'
import { StateMachinePartition } from '../partition/state-machine-partition.ts'
import type { PeerIdentity } from '../peers/hello.ts'
import { MIGRATED_FEATURE } from '../peers/hello.ts'
import { PeerNetwork } from '../peers/peer-network.ts'
import { PARTS_FEATURE } from '../peers/peer-requests.ts'
import { RELAY_FEATURE } from '../peers/relays.ts'
import type { ClusterClock } from './cluster-clock.ts'
import type { ClusterContext } from './cluster-context.ts'
import type { PausableCommits } from './cluster-snapshot-participant.ts'
import {
  brokersWithHealthyDisk,
  DiskHealthReconciler,
  startDiskSpaceReporter,
} from './leadership/disk-health-reconciler.ts'
import { startLeaderBalancer } from './leadership/leader-balancer.ts'
import { startLeadershipDrainer } from './leadership/leadership-drainer.ts'
import { handOverLeaderships } from './leadership/leadership-handover.ts'
import { LeadershipTransfers } from './leadership/leadership-transfers.ts'
import { PreferredLeaderElections } from './leadership/preferred-leader-elections.ts'
import type { AddressBook } from './membership/address-book.ts'
import { rejectIfCopied, startAddressDiscovery } from './membership/address-discovery.ts'
import {
  type BootstrapContext,
  createPeerContext,
  logForeignInitialBrokers,
  serveBootstrapStatus,
} from './membership/cluster-bootstrap.ts'
import { type PeerBroker, serveJoinRequests } from './membership/cluster-join.ts'
import { readStartCount, recordStart } from './membership/directory-records.ts'
import { MembershipMonitor, serveMembership } from './membership/membership-monitor.ts'
import { startAddressClaims } from './membership/peer-address-conflicts.ts'
import { broadcastCommits } from './metadata-quorum/commit-broadcast.ts'
import { ControllerLogReader } from './metadata-quorum/controller-log-reader.ts'
import { MetadataLoader } from './metadata-quorum/metadata-loader.ts'
import { MetadataQuorumMonitor } from './metadata-quorum/metadata-quorum-monitor.ts'
import { MetadataReconciler } from './metadata-quorum/metadata-reconciler.ts'
import { MetadataVoterHandover } from './metadata-quorum/metadata-voter-handover.ts'
import { PartitionReconciler } from './partition-reconciler.ts'
import type { PeerControllerClient } from './peer-controller-client.ts'
import { ReplicaRangeReader } from './replica-range-reader.ts'
import type { ReplicationTransport } from './replication-transport.ts'

const HANDOVER_TIMEOUT_MS = 5000
/**
 * The timeout for handing over the leadership of a single partition, for example because its local log is
 * corrupt.
 */
const PARTITION_HANDOVER_TIMEOUT_MS = 1000
const DISCONNECT_DELAY_MS = 500
const STOPPING_REQUEST = 'leaving'
const ANNOUNCE_MS_MAX = 500

interface ClusterMemberContext extends BootstrapContext {
  readonly errorBoundary: ErrorBoundary
  readonly replication: ReplicationTransport
  readonly clusterId: string
  readonly directoryId: Uuid
  /** The host name advertised to other brokers if `peer.advertised.listener` is not set. */
  readonly host: string
  readonly addresses: AddressBook
  readonly fileSystem: FileSystem
  readonly clock: ClusterClock
  readonly registry: PartitionRegistry
}

/**
 * Connects this broker to its cluster. Owns the peer network, and starts and stops the inter-broker request
 * handlers and reconcilers.
 */
export class ClusterMember {
  readonly peers: PeerNetwork
  /** The monitor of the metadata quorum, or null before `attachMetadata`. */
  quorum: MetadataQuorumMonitor | null = null
  readonly #context: ClusterMemberContext
  /** The brokers that have announced a shutdown. They get no leaderships, which they would only hand on. */
  readonly #stoppingBrokers: Set<number>
  readonly #closeCallbacks: (() => void)[] = []
  #metadata: MetadataNode | null = null
  /** The registrations in the local metadata log, which stand in for the image until it is loaded. */
  #storedBrokers: ReadonlyMap<number, BrokerImage> = new Map()
  #membership: MembershipMonitor | null = null
  #voterHandover: MetadataVoterHandover | null = null
  #rangeReader: ReplicaRangeReader | null = null
  #closePromise: Promise<void> | null = null

  private constructor(context: ClusterMemberContext, peers: PeerNetwork, stoppingBrokers: Set<number>) {
    this.#context = context
    this.peers = peers
    this.#stoppingBrokers = stoppingBrokers
    peers.serve(STOPPING_REQUEST, anyValue, async (_body, from) => {
      if (from !== null) stoppingBrokers.add(from)
      return null
    })
    context.clock.serve(peers)
  }

  /** Returns `component`, and closes it when this member closes. */
  #own<Component extends { close(): void }>(component: Component): Component {
    this.#closeCallbacks.push(() => component.close())
    return component
  }

  /**
   * Returns the broker components that cluster tasks and inter-broker request handlers share. Call only after
   * `attachMetadata`.
   */
  #clusterContext(): ClusterContext {
    return { ...this.#context, peers: this.peers, metadata: this.#metadata! }
  }

  /** Opens the peer listener. Rejects if the `peer.listener` address cannot be bound. */
  static async open(context: ClusterMemberContext): Promise<ClusterMember> {
    const { options, environment, logger, replication, clusterId, directoryId } = context
    const isMigrated = (await context.fileSystem.stat(`${options.dataDirectory}/${ROLLBACK_NAME}`)) !== null
    const features = [
      ...HANDSHAKE_FEATURES,
      RELAY_FEATURE,
      PARTS_FEATURE,
      ...(isMigrated ? [MIGRATED_FEATURE] : []),
    ]
    const stoppingBrokers = new Set<number>()
    const throttle = new LogThrottle(logger, environment)
    const startCount = await readStartCount(context.fileSystem, options.dataDirectory)
    let member: ClusterMember | null = null
    const peers = await PeerNetwork.open({
      ...createPeerContext(context, { clusterId, nodeId: options.nodeId, directoryId, features, startCount }),
      ...options.peerListener!,
      logger,
      errorBoundary: context.errorBoundary,
      validateFeatures: (remoteFeatures) => member?.validatePeerFeatures(remoteFeatures) ?? null,
      isObsolete: (remote) => member?.isObsolete(remote) ?? false,
      payloadBytesMax: Math.max(options.get('socket.request.max.bytes'), SERVICE_MESSAGE_BYTES_MAX),
      listener: {
        onConnected: (node) => {
          stoppingBrokers.delete(node)
          replication.onPeerConnected(node)
          void context.clock.sample(node)
        },
        onDisconnected: (node) => replication.onPeerDisconnected(node),
        onDrained: (node) => replication.onPeerDrained(node),
        isShuttingDown: (node) => stoppingBrokers.has(node),
        onReleaseRejected: () => member?.checkReleaseCompatibility(),
        onFrame: (node, frame) => {
          if (!replication.handleFrame(node, frame))
            throttle.log('error', 'received a message of an unknown type from another broker', {
              node,
              kind: frame.kind,
            })
        },
      },
    })
    replication.start(peers)
    member = new ClusterMember(context, peers, stoppingBrokers)
    return member
  }

  /**
   * Connects to the other brokers at their last known addresses, and searches for brokers that have moved.
   * `storedBrokers` are the registrations in the local metadata log.
   * @throws NotAMemberError if the data directory is a copy of a running broker's
   */
  async discoverPeers(storedBrokers: ReadonlyMap<number, BrokerImage>): Promise<void> {
    const { addresses, options, environment } = this.#context
    const { peers, isObsolete } = this
    const self = { id: options.nodeId, ...this.address }
    this.#storedBrokers = storedBrokers
    const previous = storedBrokers.get(self.id)?.peerAddress
    if (previous && storedBrokers.size > 1) await rejectIfCopied(self, previous, peers)
    const storedMembers = [...storedBrokers.values()].flatMap(({ id, peerAddress }) =>
      peerAddress === null ? [] : [{ id, ...peerAddress }],
    )
    for (const member of storedMembers) if (member.id !== self.id) addresses.set(member)
    for (const { id, host, port } of addresses.members) if (id !== self.id) this.peers.addPeer(id, host, port)
    const configured = [...(options.get('peer.initial.brokers') ?? []), ...(options.get('peer.join') ?? [])]
    // Another broker may have taken over this broker's previous address.
    const seeds = [...configured.map(parseHostAndPort), ...storedMembers.filter(({ id }) => id === self.id)]
    const registered = () => this.#metadata?.image.brokers ?? new Map()
    this.#own(startAddressDiscovery({ self, seeds, registered, isObsolete, peers, addresses, environment }))
  }

  /** Whether a peer's data directory is known to be replaced, or to be an old copy. */
  readonly isObsolete = (peer: Omit<PeerIdentity, 'clusterId' | 'features'>): boolean => {
    const broker = this.#metadata?.image.brokers.get(peer.nodeId!) ?? this.#storedBrokers.get(peer.nodeId!)
    return obsolescenceOf(broker, peer) !== null
  }

  /** Pauses commits on this broker's partition leaders during a cluster snapshot. */
  get commits(): PausableCommits {
    return this.#context.replication
  }

  /** The peer address that this broker advertises to other brokers. */
  get address(): PeerAddress {
    const { options, host } = this.#context
    const advertised = options.get('peer.advertised.listener')
    return advertised === null ? { host, port: this.peers.port } : parseHostAndPort(advertised)
  }

  /**
   * Drives `metadata` from the metadata log: as the controller while this broker leads the log, otherwise as
   * a follower. Also connects to every registered broker.
   */
  attachMetadata(partition: Partition, metadata: MetadataNode, controllerClient: PeerControllerClient): void {
    const { environment, logger, options, clusterId, addresses, registry } = this.#context
    const { peers } = this
    const { consensus } = partition.replica
    this.#metadata = metadata
    const context = this.#clusterContext()
    this.#context.replication.attachMetadata(metadata)
    const controllerLog = new ControllerLogReader(partition, this.peers)
    const loader = this.#own(new MetadataLoader(partition, metadata, environment, logger, controllerLog))
    const onLeadershipChange = (isLeader: boolean): void => {
      if (isLeader) {
        loader.pause()
        metadata.becomeController(new StateMachinePartition(partition, registry)).catch((error: unknown) => {
          rethrowAssertion(error)
          logger.error('failed to load cluster metadata', { reason: String(error) })
        })
      } else {
        metadata.resign()
        loader.resume()
      }
    }
    if (partition.replica.isReadyLeader) loader.pause()
    else onLeadershipChange(false)
    const unsubscribe = registry.onLeadership((changedPartition, isLeader) => {
      if (changedPartition === partition) onLeadershipChange(isLeader)
    })
    this.#rangeReader = new ReplicaRangeReader(peers, registry)
    controllerClient.serve(metadata)
    serveJoinRequests(context, this.address)
    serveMembership(peers, metadata)
    const self = {
      ...peers.context.identity,
      nodeId: options.nodeId,
      hasController: () => consensus.leader !== null,
    }
    this.#membership = this.#own(new MembershipMonitor({ ...self, addresses, peers, environment }))
    this.quorum = this.#own(new MetadataQuorumMonitor(partition, peers, environment))
    const initialBrokers = options.get('peer.initial.brokers') ?? []
    serveBootstrapStatus(peers, { clusterId, initialBrokers })
    void logForeignInitialBrokers(peers, initialBrokers, logger)
    this.#voterHandover = new MetadataVoterHandover(context, consensus, this.#stoppingBrokers)
    this.#own(new MetadataReconciler(context, partition, this.#voterHandover))
    this.#closeCallbacks.push(
      unsubscribe,
      broadcastCommits(partition, this.#context.replication),
      metadata.subscribe((change) => this.#onMetadataChange(change)),
    )
    for (const broker of metadata.image.brokers.values()) this.#addPeer(broker)
    this.peers.revalidatePeers()
    this.#claimAddresses(metadata)
  }

  #claimAddresses(metadata: MetadataNode): void {
    const { addresses, options } = this.#context
    const isMissing = ({ id }: PeerBroker): boolean => {
      const { brokers } = metadata.image
      // Until the metadata is loaded, the address book is the only list of members.
      const isRegistered = brokers.has(id) || !brokers.has(options.nodeId)
      return id !== options.nodeId && isRegistered && !this.peers.isConnected(id)
    }
    this.#own(startAddressClaims(this.peers.context, this.address, () => addresses.members.filter(isMissing)))
  }

  #onMetadataChange(change: MetadataChange): void {
    if (change.kind === 'broker-registered' || change.kind === 'features-finalized')
      this.peers.revalidatePeers()
    if (change.kind === 'broker-registered') this.#addPeer(change.broker)
    else if (change.kind === 'broker-unregistered') this.#removePeer(change.broker.id)
  }

  /**
   * Removes the peers that were unregistered while this broker was offline. Call it after registration, when
   * the metadata image is current.
   */
  removeUnregisteredPeers(): void {
    const { brokers } = this.#metadata!.image
    for (const { id } of this.#context.addresses.members) if (!brokers.has(id)) this.#removePeer(id)
  }

  #removePeer(id: number): void {
    this.peers.removePeer(id)
    this.#context.addresses.delete(id)
  }

  #addPeer({ id, peerAddress }: BrokerImage): void {
    if (id === this.#context.options.nodeId || peerAddress === null) return
    this.peers.addPeer(id, peerAddress.host, peerAddress.port)
    this.#context.addresses.set({ id, ...peerAddress })
  }

  /**
   * Starts the reconcilers that manage the replicas and leadership of local partitions. Call it once the
   * partitions are open.
   */
  attachPartitions(health: DirectoryHealth, throttleRules: ReplicationThrottleRules): void {
    const context = this.#clusterContext()
    this.#context.replication.throttle.rules = throttleRules
    this.#own(new PartitionReconciler(context))
    this.#own(startLeadershipDrainer(context, this.#canLead))
    this.#own(new DiskHealthReconciler(context, health))
    this.#own(startDiskSpaceReporter(context, health))
  }

  /** Returns one registered broker of each other host, if possible a connected one. */
  brokersOfOtherHosts(): number[] {
    const { brokers, nodeId } = this.#metadata!.image
    const ids = [...brokers.keys()]
    const preferredFirst = [nodeId, ...ids.filter((id) => this.peers.isConnected(id)), ...ids]
    return onePerHost(preferredFirst, (id) => hostOfBroker(id, brokers)).slice(1)
  }

  /** Returns the replicas on other brokers from which a corrupt local replica can be repaired. */
  repairSourcesOf(partition: Partition, isCommitted = true): readonly ReplicaSource[] {
    return this.#rangeReader?.sourcesOf(partition, isCommitted) ?? []
  }

  readonly #isRunning = (node: number): boolean =>
    this.peers.isConnected(node) && !this.#stoppingBrokers.has(node)

  /** A starting broker replicates before it serves clients. As a leader, it could not be named to them. */
  readonly #canLead = (node: number): boolean =>
    this.#isRunning(node) && servesClients(this.#metadata!.image.brokers.get(node))

  /** Transfers the leadership of a partition to the broker `successor`, if that broker can take it. */
  async transferLeadership(partition: Partition, successor: number): Promise<void> {
    const canLead = (node: number): boolean => node === successor && this.#canLead(node)
    await handOverLeaderships([partition], this.#context.environment, PARTITION_HANDOVER_TIMEOUT_MS, canLead)
  }

  /** Rejects when the cluster has removed this broker. Available only after `attachMetadata`. */
  get membershipEnded(): Promise<never> {
    return this.#membership!.ended
  }

  /** Logs why this broker cannot reach a controller to register with. `reason` is the result of the attempt. */
  readonly logRegistrationWait = (reason: string): void => {
    const { logger } = this.#context
    const { rejection } = this.#membership!
    if (rejection === null)
      logger.warn('no controller is elected; waiting for a quorum of brokers to start', { reason })
    else
      logger.warn('a peer rejected this broker, which will stop if a majority agrees', { reason: rejection })
  }

  /**
   * Returns an error message if a peer with these feature ranges must not connect, or null if it supports all
   * locally known feature levels.
   */
  validatePeerFeatures(features: readonly string[]): string | null {
    return this.#metadata === null ? null : validateHandshakeFeatures(this.#metadata.image.levels, features)
  }

  /**
   * Checks whether this broker's release is too old for the cluster. Called when a peer handshake fails
   * because of an outdated release.
   */
  checkReleaseCompatibility(): void {
    this.#membership?.checkReleaseCompatibility()
  }

  /** The replicas that the metadata quorum should consist of. Meaningful only on the controller. */
  get desiredMetadataVoters(): readonly ReplicaId[] | null {
    return this.#voterHandover?.desiredVoters() ?? null
  }

  /**
   * Starts serving leadership transfer requests and, if enabled, automatic leader rebalancing. Returns the
   * entry point for preferred leader elections.
   */
  startLeaderElections(): PreferredLeaderElections {
    const context = this.#clusterContext()
    const { environment, metadata, options, peers, registry } = context
    const transfers = new LeadershipTransfers(peers, registry, environment, this.#canLead)
    if (options.get('auto.leader.rebalance.enable')) {
      const partitions = () => registry.partitions()
      const intervalMs = options.get('leader.imbalance.check.interval.seconds') * 1000
      const filterHealthyBrokers = (nodes: ReadonlySet<number>) => brokersWithHealthyDisk(peers, nodes)
      this.#own(startLeaderBalancer({ ...context, partitions, transfers, intervalMs, filterHealthyBrokers }))
    }
    return new PreferredLeaderElections(transfers, metadata, environment)
  }

  /**
   * Registers this broker's client and peer addresses in the metadata. A single broker defers this until a
   * second broker registers.
   */
  async registerAddresses(advertised: Pick<BrokerAddresses, 'endpoints' | 'httpUrl'>): Promise<void> {
    const metadata = this.#metadata!
    const { logger, fileSystem } = this.#context
    const register = async (): Promise<void> => {
      const startCount = await recordStart(this.#clusterContext(), fileSystem)
      await metadata.register(
        { ...advertised, peerAddress: this.address, startCount },
        this.logRegistrationWait,
      )
    }
    if (metadata.image.brokers.size > 1) {
      await register()
      this.#warnAboutPreviousBrokers(metadata)
      return
    }
    const unsubscribe = metadata.subscribe(({ kind }) => {
      if (kind !== 'broker-registered' || metadata.image.brokers.size < 2) return
      unsubscribe()
      register().catch((error: unknown) => {
        logger.error("failed to register this broker's address with the cluster", { reason: String(error) })
      })
    })
    this.#closeCallbacks.push(unsubscribe)
  }

  /**
   * Warns about other brokers that are still registered at this broker's peer address. A broker that restarts
   * on an empty disk leaves its old broker id and that id's replicas behind.
   */
  #warnAboutPreviousBrokers({ image }: MetadataNode): void {
    const { logger, options } = this.#context
    const { host, port } = this.address
    for (const { id, peerAddress } of image.brokers.values()) {
      const hasSameAddress = peerAddress !== null && peerAddress.host === host && peerAddress.port === port
      if (id === options.nodeId || !hasSameAddress || this.peers.isConnected(id)) continue
      logger.warn(
        "a previous broker at this broker's address is still registered; reassign its replicas to this broker, then unregister it",
        {
          node: id,
          commands: `millrace partition move --from ${id} --to ${options.nodeId}; millrace broker unregister ${id}`,
        },
      )
    }
  }

  /** Performs a controlled shutdown: hands this broker's leaderships to other brokers if possible. */
  async prepareShutdown(): Promise<void> {
    const { environment, options, registry } = this.#context
    const { image } = this.#metadata!
    const others = [...image.brokers.keys()].filter((id) => id !== options.nodeId)
    this.#stoppingBrokers.add(options.nodeId)
    await Promise.allSettled(
      others.map((id) => this.peers.request(id, STOPPING_REQUEST, null, ANNOUNCE_MS_MAX)),
    )
    await this.#voterHandover?.waitUntilSafeToStop()
    await this.#handOverMetadata()
    // Skip brokers that are draining, leaving or in maintenance. They would only hand the leadership on.
    const brokerStates = brokerStatesOf(image)
    const isEligible = (node: number): boolean => !brokerStates.has(node) && this.#canLead(node)
    await handOverLeaderships(registry.partitions(), environment, HANDOVER_TIMEOUT_MS, isEligible)
  }

  /**
   * Hands over the controller role. This comes first, so that new partition leaders can report to the
   * controller at once. Until they do, clients are still directed to this broker.
   */
  async #handOverMetadata(): Promise<void> {
    const { environment, options, registry } = this.#context
    const log = registry.privatePartition(METADATA_TOPIC)
    const metadata = this.#metadata
    if (log?.replica.isReadyLeader !== true || metadata === null) return
    await handOverLeaderships([log], environment, PARTITION_HANDOVER_TIMEOUT_MS, this.#isRunning)
    // This command is a no-op. Its response shows that the next controller is active.
    const { brokerEpoch } = metadata
    const controllerReady = metadata.submit({ kind: 'unfence-broker', brokerId: options.nodeId, brokerEpoch })
    await withTimeout(environment, PARTITION_HANDOVER_TIMEOUT_MS, controllerReady, null)
  }

  /**
   * Disconnects from the cluster after the data directory has failed. A short delay lets the peers learn that
   * this broker has resigned its leaderships.
   */
  scheduleDisconnect(): void {
    this.#context.environment.setTimer(DISCONNECT_DELAY_MS, () => void this.close())
  }

  close(): Promise<void> {
    this.#closePromise ??= this.#close()
    return this.#closePromise
  }

  async #close(): Promise<void> {
    for (const close of this.#closeCallbacks) close()
    this.#context.replication.close()
    await Promise.all([this.peers.close(), this.#context.addresses.flush()])
  }
}
