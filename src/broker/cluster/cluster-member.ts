import type { Environment } from '../../base/environment.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { Logger } from '../../base/logger.ts'
import type { Network } from '../../base/network.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import { type Uuid, uuidFromRandom } from '../../base/uuid.ts'
import type { DirectoryHealth } from '../../storage/files/directory-health.ts'
import { dutiesOf } from '../metadata/broker-duty.ts'
import type { BrokerImage, PeerAddress } from '../metadata/broker-image.ts'
import { featuresFault, OWN_FEATURES } from '../metadata/features.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataChange } from '../metadata/metadata-image.ts'
import type { BrokerAddresses, MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { hostAndPortOf } from '../options/host-and-port.ts'
import type { CopyRules } from '../partition/copy-pace.ts'
import type { ReplicaSource } from '../partition/healer.ts'
import { MachinePartition } from '../partition/machine-partition.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { PeerNetwork } from '../peers/peer-network.ts'
import { RELAY_FEATURE } from '../peers/relays.ts'
import type { AddressBook } from './address-book.ts'
import { ClaimSender } from './address-claims.ts'
import { AddressDiscovery } from './address-discovery.ts'
import type { ClusterClock } from './cluster-clock.ts'
import { tellCommits } from './commit-news.ts'
import { ControllerLog } from './controller-log.ts'
import type { HeldCommits } from './cut-part.ts'
import { DiskDuties } from './disk-duties.ts'
import { serveStanding, tellStrangers } from './founding.ts'
import { handOver, LeavingBrokers } from './handing-over.ts'
import { type Member, serveJoining } from './joining.ts'
import { LeaderBalance } from './leader-balance.ts'
import { LeaderElections } from './leader-elections.ts'
import { LeadershipTransfers } from './leadership-transfers.ts'
import { LeavingVoters } from './leaving-voters.ts'
import { Membership, serveMembership } from './membership.ts'
import { MetadataDuties } from './metadata-duties.ts'
import { MetadataFollower } from './metadata-follower.ts'
import { MetadataQuorum } from './metadata-quorum.ts'
import { PartitionDuties } from './partition-duties.ts'
import { RangeReads } from './range-reads.ts'
import { RelievedLeader } from './relieved-leader.ts'
import { RemoteMetadata } from './remote-metadata.ts'
import type { Replication } from './replication.ts'
import { tellRoom } from './room-news.ts'

const HAND_OVER_MS = 5000
/** The same for one partition, whose log here is damaged. */
const LEAD_ELSEWHERE_MS = 1000
const LEAVE_MS = 500

interface MemberSetting {
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly logger: Logger
  readonly network: Network
  readonly replication: Replication
  readonly clusterId: string
  readonly directoryId: Uuid
  /** The host by which other brokers find this one, where `peer.advertised.listener` does not say it. */
  readonly host: string
  readonly addresses: AddressBook
  readonly clock: ClusterClock
}

/** This broker as a member of a cluster that may have others: what it says to them, and what it owes them. */
export class ClusterMember {
  readonly peers: PeerNetwork
  readonly #setting: MemberSetting
  readonly #leaving: LeavingBrokers
  readonly #closing: (() => void)[] = []
  #metadata: MetadataNode | null = null
  #quorum: MetadataQuorum | null = null
  #membership: Membership | null = null
  #voters: LeavingVoters | null = null
  #ranges: RangeReads | null = null
  #diskDuties: DiskDuties | null = null
  #ended: Promise<void> | null = null

  private constructor(setting: MemberSetting, peers: PeerNetwork, leaving: LeavingBrokers) {
    this.#setting = setting
    this.peers = peers
    this.#leaving = leaving
    leaving.serve(peers)
    setting.clock.serve(peers)
    this.#closing.push(() => setting.clock.close())
  }

  /** Listens for other brokers. Rejects where the address of peer.listener cannot be had. */
  static async open(setting: MemberSetting): Promise<ClusterMember> {
    const { options, environment, logger, network, replication, clusterId, directoryId } = setting
    const incarnation = uuidFromRandom(environment.randomBytes(16))
    const leaving = new LeavingBrokers()
    const throttle = new LogThrottle(logger, environment)
    let member: ClusterMember | null = null
    const peers = await PeerNetwork.open({
      ...{ network, environment, logger, secret: options.get('peer.secret') },
      featuresFault: (features) => member?.releaseFault(features) ?? null,
      ...options.peerListener!,
      identity: {
        clusterId,
        nodeId: options.nodeId,
        directoryId,
        incarnation,
        features: [...OWN_FEATURES, RELAY_FEATURE],
      },
      rawBytesMax: options.get('socket.request.max.bytes'),
      listener: {
        connected: (node) => {
          leaving.returned(node)
          replication.connected(node)
          void setting.clock.sample(node)
        },
        lost: (node) => replication.lost(node),
        drained: (node) => replication.drained(node),
        isLeaving: (node) => leaving.has(node),
        releaseRefused: () => member?.doubt(),
        frame: (node, frame) => {
          if (!replication.take(node, frame))
            throttle.log('error', 'received a message of an unknown type from another broker', {
              node,
              kind: frame.kind,
            })
        },
      },
    })
    replication.start(peers)
    member = new ClusterMember(setting, peers, leaving)
    return member
  }

  /** Connects to the other brokers at their last known addresses, and searches for those that have moved. `named` are those in the local metadata log. */
  look(named: readonly Member[]): void {
    const { addresses, options, environment } = this.#setting
    const own = { id: options.nodeId, ...this.address }
    for (const member of named) if (member.id !== own.id) addresses.note(member)
    for (const { id, host, port } of addresses.members) if (id !== own.id) this.peers.meet(id, host, port)
    const configured = [...(options.get('peer.initial.brokers') ?? []), ...(options.get('peer.join') ?? [])]
    // Another broker may have taken over this broker's previous address.
    const seeds = [...configured.map(hostAndPortOf), ...named.filter(({ id }) => id === own.id)]
    const registered = () => this.#metadata?.image.brokers ?? new Map()
    const discovery = new AddressDiscovery({
      own,
      seeds,
      registered,
      peers: this.peers,
      addresses,
      environment,
    })
    this.#closing.push(() => discovery.close())
  }

  /** The commits of the leaders here, to be held back for a cut. */
  get commits(): HeldCommits {
    return this.#setting.replication
  }

  /** Where other brokers reach this one. */
  get address(): PeerAddress {
    const { options, host } = this.#setting
    const advertised = options.get('peer.advertised.listener')
    return advertised === null ? { host, port: this.peers.port } : hostAndPortOf(advertised)
  }

  /** The way to the metadata's leader, as the replica of their log here knows it. */
  metadataElsewhere(partition: Partition): RemoteMetadata {
    return new RemoteMetadata(this.peers, this.#setting.environment, partition.replica.consensus)
  }

  /** Has the metadata follow the log, or decide where it is led here, and meets every broker that they name. */
  follow(
    partition: Partition,
    metadata: MetadataNode,
    remote: RemoteMetadata,
    registry: PartitionRegistry,
  ): void {
    const { environment, logger, options } = this.#setting
    this.#metadata = metadata
    this.#setting.replication.follow(metadata)
    const controllerLog = new ControllerLog(partition, this.peers)
    const follower = new MetadataFollower(partition, metadata, environment, logger, controllerLog)
    const changed = (isLed: boolean): void => {
      if (isLed) {
        follower.pause()
        metadata.lead(new MachinePartition(partition)).catch((error: unknown) => {
          logger.error('failed to load cluster metadata', { reason: String(error) })
        })
      } else {
        metadata.resign()
        follower.resume()
      }
    }
    if (partition.replica.isLed) follower.pause()
    else changed(false)
    const unsubscribe = registry.onLeadership((other, isLed) => {
      if (other === partition) changed(isLed)
    })
    remote.serve(metadata)
    serveJoining(this.peers, metadata, environment, this.address)
    serveMembership(this.peers, metadata)
    const { nodeId } = options
    const { addresses, directoryId } = this.#setting
    const isLed = (): boolean => partition.replica.consensus.leader !== null
    const own = { nodeId, directoryId, addresses, isLed }
    const membership = new Membership({ ...own, peers: this.peers, environment })
    this.#membership = membership
    this.#closing.push(() => membership.close())
    const quorum = new MetadataQuorum(partition, this.peers, environment)
    this.#quorum = quorum
    this.#closing.push(() => quorum.close())
    const founders = options.get('peer.initial.brokers') ?? []
    serveStanding(this.peers, this.#setting.clusterId, founders)
    void tellStrangers(this.peers, founders, logger)
    const sessionMs = options.get('broker.session.timeout.ms')
    const { peers } = this
    const { consensus } = partition.replica
    const voters = new LeavingVoters({
      metadata,
      options,
      consensus,
      peers,
      leaving: this.#leaving,
      environment,
      logger,
    })
    this.#voters = voters
    const duties = new MetadataDuties({ partition, metadata, voters, peers, environment, logger, sessionMs })
    this.#closing.push(
      unsubscribe,
      tellCommits(partition, this.#setting.replication),
      () => follower.close(),
      () => duties.close(),
      metadata.subscribe((change) => this.#changed(change)),
    )
    for (const broker of metadata.image.brokers.values()) this.#meet(broker)
    this.peers.judgeAgain()
    this.#claimAddresses(metadata)
  }

  #claimAddresses(metadata: MetadataNode): void {
    const { addresses, options } = this.#setting
    const isMissing = ({ id }: Member): boolean => {
      const { brokers } = metadata.image
      // Until the metadata is loaded, the address book is the only list of members.
      const isRegistered = brokers.has(id) || !brokers.has(options.nodeId)
      return id !== options.nodeId && isRegistered && !this.peers.isConnected(id)
    }
    const sender = new ClaimSender({
      ...this.peers.setting,
      disconnected: () => addresses.members.filter(isMissing),
      ownAddress: () => this.address,
    })
    this.#closing.push(() => sender.close())
  }

  #changed(change: MetadataChange): void {
    if (change.kind === 'broker-registered') this.#meet(change.broker)
    else if (change.kind === 'features-finalised') this.peers.judgeAgain()
    else if (change.kind === 'broker-unregistered') this.#forget(change.broker.id)
  }

  /** Forgets the brokers that were unregistered while this one was offline. Call it after registration, when the image is current. */
  forgetUnregistered(): void {
    const { brokers } = this.#metadata!.image
    for (const { id } of this.#setting.addresses.members) if (!brokers.has(id)) this.#forget(id)
  }

  #forget(id: number): void {
    this.peers.forget(id)
    this.#setting.addresses.forget(id)
  }

  #meet({ id, peerAddress }: BrokerImage): void {
    if (id === this.#setting.options.nodeId || peerAddress === null) return
    this.peers.meet(id, peerAddress.host, peerAddress.port)
    this.#setting.addresses.note({ id, ...peerAddress })
  }

  /** The partitions are open: from now on those that are led here get the replicas that are wanted. */
  serve(registry: PartitionRegistry, health: DirectoryHealth, copyRules: CopyRules): void {
    const { environment, logger, options, replication } = this.#setting
    replication.pace.rules = copyRules
    const lagMsMax = options.get('replica.lag.time.max.ms')
    const duties = new PartitionDuties({ registry, metadata: this.#metadata!, environment, lagMsMax })
    const mayLead = this.#mayLead
    const relieved = new RelievedLeader({
      ...{ registry, metadata: this.#metadata!, environment, logger, mayLead },
    })
    this.#diskDuties = new DiskDuties({ health, registry, peers: this.peers, environment, logger })
    this.#closing.push(
      () => duties.close(),
      () => relieved.close(),
      () => this.#diskDuties?.close(),
      tellRoom(health, this.#metadata!, environment),
    )
    this.#ranges = new RangeReads(this.peers, registry)
  }

  /** The copies of a partition that other brokers have, to be read from where the one here is damaged. */
  copiesOf(partition: Partition, isCommitted = true): readonly ReplicaSource[] {
    return this.#ranges?.sourcesOf(partition, isCommitted) ?? []
  }

  readonly #mayLead = (node: number): boolean => this.peers.isConnected(node) && !this.#leaving.has(node)

  /** Transfers the leadership of a partition to the broker `successor`, if that broker can take it. */
  async leadElsewhere(partition: Partition, successor: number): Promise<void> {
    const mayLead = (node: number): boolean => node === successor && this.#mayLead(node)
    await handOver([partition], this.#setting.environment, LEAD_ELSEWHERE_MS, mayLead)
  }

  /** Rejects when the cluster has removed this broker. To be asked once the metadata are followed. */
  get membershipEnded(): Promise<never> {
    return this.#membership!.ended
  }

  /** Why a broker whose release says these features is not to be connected; null: it may be, as far as is known here. */
  releaseFault(features: readonly string[]): string | null {
    return this.#metadata === null ? null : featuresFault(this.#metadata.image.levels, features)
  }

  /** Somebody says that a release is too old, which may be this one. */
  doubt(): void {
    this.#membership?.doubt()
  }

  /** The replicas that the metadata quorum should consist of. Meaningful only on the controller. */
  get wantedMetadataVoters(): readonly ReplicaId[] | null {
    return this.#voters?.wanted() ?? null
  }

  /** The copies of the metadata log; null before it is followed. */
  get quorum(): MetadataQuorum | null {
    return this.#quorum
  }

  /** The elections of leaders in the cluster. Others may ask for those of this broker from now on. */
  electionsOf(registry: PartitionRegistry): LeaderElections {
    const { environment, logger, options } = this.#setting
    const metadata = this.#metadata!
    const transfers = new LeadershipTransfers(this.peers, registry, environment)
    if (options.get('auto.leader.rebalance.enable')) {
      const partitions = () => registry.partitions()
      const intervalMs = options.get('leader.imbalance.check.interval.seconds') * 1000
      const wellAmong = async (nodes: ReadonlySet<number>) => this.#diskDuties?.wellAmong(nodes) ?? nodes
      const given = { partitions, transfers, metadata, environment, logger, intervalMs, wellAmong }
      const balance = new LeaderBalance(given)
      this.#closing.push(() => balance.close())
    }
    return new LeaderElections(transfers, metadata, environment)
  }

  /** Tells the others where this broker is reached; while there are none, when one has come. */
  async announce(endpoints: BrokerAddresses['endpoints']): Promise<void> {
    const metadata = this.#metadata!
    const { logger } = this.#setting
    const addresses = { endpoints, peerAddress: this.address }
    if (metadata.image.brokers.size > 1) {
      await metadata.register(addresses)
      this.#tellPredecessors(metadata)
      return
    }
    const unsubscribe = metadata.subscribe(({ kind }) => {
      if (kind !== 'broker-registered' || metadata.image.brokers.size < 2) return
      unsubscribe()
      metadata.register(addresses).catch((error: unknown) => {
        logger.error("failed to register this broker's address with the cluster", { reason: String(error) })
      })
    })
    this.#closing.push(unsubscribe)
  }

  /** Says which brokers were at this address before: one that began anew on an empty disk has left its old number, and all replicas of it. */
  #tellPredecessors({ image }: MetadataNode): void {
    const { logger, options } = this.#setting
    const { host, port } = this.address
    for (const { id, peerAddress } of image.brokers.values()) {
      const isHere = peerAddress !== null && peerAddress.host === host && peerAddress.port === port
      if (id === options.nodeId || !isHere || this.peers.isConnected(id)) continue
      logger.warn(
        "a previous broker at this broker's address is still registered; reassign its replicas to this broker, then unregister it",
        {
          node: id,
          commands: `millrace partition move --from ${id} --to ${options.nodeId}; millrace broker unregister ${id}`,
        },
      )
    }
  }

  /** This broker is about to stop: others lead from now on, where they can. */
  async handOver(registry: PartitionRegistry): Promise<void> {
    const { environment, options } = this.#setting
    const brokers = [...(this.#metadata?.image.brokers.keys() ?? [])]
    const others = brokers.filter((id) => id !== options.nodeId)
    await this.#leaving.announce(this.peers, options.nodeId, others)
    await this.#voters?.release()
    await this.#handOverMetadata(registry)
    // Rather those who are to lead than those who would only pass it on.
    const duties = this.#metadata === null ? new Map() : dutiesOf(this.#metadata.image)
    const isFit = (node: number): boolean => !duties.has(node) && this.#mayLead(node)
    await handOver(registry.partitions(), environment, HAND_OVER_MS, isFit)
  }

  /** First of all, so that whoever leads partitions next can say so at once: until then clients look for them here. */
  async #handOverMetadata(registry: PartitionRegistry): Promise<void> {
    const { environment, options } = this.#setting
    const log = registry.ownPartition(METADATA_TOPIC)
    const metadata = this.#metadata
    if (log?.replica.isLed !== true || metadata === null) return
    await handOver([log], environment, LEAD_ELSEWHERE_MS, this.#mayLead)
    // It changes nothing, and is answered when the next leader decides.
    const { brokerEpoch } = metadata
    const isDecided = metadata.submit({ kind: 'unfence-broker', brokerId: options.nodeId, brokerEpoch })
    await new Promise<void>((resolve) => {
      const timer = environment.setTimer(LEAD_ELSEWHERE_MS, resolve)
      void isDecided.then(() => {
        timer.cancel()
        resolve()
      })
    })
  }

  /** The data directory has failed: to the others this broker is gone, once they have heard that it leads nothing any more. */
  leave(): void {
    this.#setting.environment.setTimer(LEAVE_MS, () => void this.close())
  }

  close(): Promise<void> {
    this.#ended ??= this.#close()
    return this.#ended
  }

  async #close(): Promise<void> {
    for (const close of this.#closing) close()
    this.#setting.replication.close()
    await Promise.all([this.peers.close(), this.#setting.addresses.saved()])
  }
}
