import { messageOf } from '../../../base/errors.ts'
import {
  boundedString,
  type Infer,
  isUuid,
  listOf,
  nullOr,
  objectOf,
  oneOf,
  optional,
} from '../../../base/peer-schemas.ts'
import { sleep } from '../../../base/timing.ts'
import { type Uuid, uuidFromRandom, uuidFromString, uuidToString } from '../../../base/uuid.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { readMetaProperties } from '../../../storage/directory/directory-identity.ts'
import {
  type FileSystem,
  readFileIfExists,
  replaceFileAtomically,
} from '../../../storage/files/file-system.ts'
import type { PeerAddress } from '../../metadata/broker-image.ts'
import { SUPPORTED_FEATURE_RANGES } from '../../metadata/features.ts'
import { BROKERS_MAX } from '../../metadata/planning/broker-registration.ts'
import { formatHostAndPort, parseHostAndPort } from '../../options/host-and-port.ts'
import { SEED_OPTIONS } from '../../options/peer-options.ts'
import { missingProtections, PROTECTIONS_ENTRY, validateProtections } from '../../options/protections.ts'
import { requestAsNonMember } from '../../peers/non-member-connection.ts'
import { PeerRejectedError } from '../../peers/peer-rejected-error.ts'
import { PeerRequestError, PeerRequestRejection } from '../../peers/peer-requests.ts'
import type { ClusterContext } from '../cluster-context.ts'
import { ADDRESS_FIELDS, isFeatureRangeList, isKafkaString, isNodeId } from '../metadata-command-schema.ts'
import {
  type BootstrapContext,
  checkAddressUnclaimed,
  createPeerContext,
  negotiateBootstrap,
} from './cluster-bootstrap.ts'
import { memberMarkerOf } from './directory-records.ts'
import { AddressConflictError } from './peer-address-conflicts.ts'

const REQUEST = 'join'
const REQUEST_MS_MAX = 15_000
const RETRY_MS = 500
/**
 * The number of failed join rounds before the first warning. Each new failure reason is logged from then on.
 */
const ROUNDS_BEFORE_WARNING = 4
/** The number of join rounds after which an unchanged failure reason is logged again. */
const LOG_INTERVAL_ROUNDS = 120
/** The file that lists the peer addresses of the cluster that accepted this data directory, one per line. */
const JOINED_FILE_NAME = 'joined-cluster'
/** The file that holds the directory ID used in a broker's join requests, until one of them succeeds. */
const JOINING_ID_FILE_NAME = 'joining-directory-id'

/** The id and peer address of a broker. */
export type PeerBroker = Infer<typeof isPeerBroker>
/** Validates the id and peer address of a broker. */
export const isPeerBroker = objectOf({ id: isNodeId, ...ADDRESS_FIELDS })

/** The cluster id, node id and data directory id with which a broker starts. */
export interface BrokerIdentity {
  readonly nodeId: number
  /** The id of the cluster that was just joined, or null if this start did not join one. */
  readonly clusterId: string | null
  /** The ID of the broker's data directory. If undefined, a new directory gets a random ID. */
  readonly directoryId: Uuid | undefined
  /**
   * Whether the broker has just joined an existing cluster, so that its replica of the metadata log starts
   * empty.
   */
  readonly hasJoined: boolean
  /** Whether this start creates the cluster. */
  readonly isBootstrapping: boolean
  /** The peers that the broker can contact before it has replicated the metadata. */
  readonly members: readonly PeerBroker[]
}

interface JoinContext extends BootstrapContext {
  readonly fileSystem: FileSystem
  /** Whether the directory has a metadata log already. */
  readonly isMember: boolean
  /** Whether to wait, before creating a cluster, for an existing one to report this address as its member. */
  readonly listensForClaims: boolean
}

const isRequest = objectOf({
  directoryId: isUuid,
  nodeId: nullOr(isNodeId),
  /** The rack and the host are needed at once: a broker can receive replicas before it registers itself. */
  rack: optional(isKafkaString),
  hostId: optional(isKafkaString),
  features: isFeatureRangeList,
  seedOption: oneOf(...SEED_OPTIONS),
  /** The result of `missingProtections` on the joining broker. */
  unsecured: listOf(boundedString(100), 100),
})

type JoinResponse = Infer<typeof isResponse>
const isResponse = objectOf({
  clusterId: boundedString(100),
  nodeId: isNodeId,
  members: listOf(isPeerBroker, BROKERS_MAX),
})

/**
 * Determines a broker's identity before its data directory is opened. An existing member reads it from the
 * directory. A new broker joins a cluster (`peer.join`) or bootstraps one with other brokers
 * (`peer.initial.brokers`), and waits until they respond.
 * @throws PeerRequestError or `PeerRejectedError` if the cluster rejects the broker
 * @throws ClusterBootstrapError, AddressConflictError or StorageError
 */
export async function resolveBrokerIdentity(context: JoinContext): Promise<BrokerIdentity> {
  const { options, environment, fileSystem, isMember } = context
  const writeFile = (name: string, text: string) =>
    replaceFileAtomically(fileSystem, options.dataDirectory, name, Buffer.from(text))
  const meta = await readMetaProperties(fileSystem, options.dataDirectory)
  const metaDirectoryId = meta?.directoryId == null ? null : uuidFromString(meta.directoryId)
  const isNodeIdConfigured = options.configuredText('node.id') !== null
  const nodeId = isNodeIdConfigured || meta === null ? options.nodeId : meta.nodeId
  const localIdentity = { nodeId, clusterId: null, directoryId: undefined, hasJoined: false, members: [] }
  const hasInitialBrokers = options.get('peer.initial.brokers') !== null
  if (isMember) return { ...localIdentity, isBootstrapping: false }
  const storedDirectoryId =
    metaDirectoryId ?? uuidFromString((await readText(context, JOINING_ID_FILE_NAME)) ?? '')
  const directoryId = storedDirectoryId ?? uuidFromRandom(environment.randomBytes(16))
  const addresses = hasInitialBrokers
    ? await negotiateBootstrap(context, directoryId)
    : (options.get('peer.join') ?? (await readInterruptedJoin(context)))
  await fileSystem.makeDirectory(options.dataDirectory)
  if (addresses === null) {
    if (context.listensForClaims) await checkAddressUnclaimed(context, directoryId)
    if (meta === null) await checkFirstBroker(context)
    return {
      ...localIdentity,
      directoryId: hasInitialBrokers ? directoryId : undefined,
      isBootstrapping: true,
    }
  }
  if (storedDirectoryId === null) {
    // A request can arrive after a restart of its sender. With another ID, it would replace the restarted
    // broker.
    await writeFile(JOINING_ID_FILE_NAME, uuidToString(directoryId))
  }
  const response = await join(context, addresses, directoryId, isNodeIdConfigured ? nodeId : null)
  if (metaDirectoryId === null) {
    // A directory that later loses its files must not return under this ID.
    await fileSystem.unlink(`${options.dataDirectory}/${JOINING_ID_FILE_NAME}`)
    await fileSystem.syncDirectory(options.dataDirectory)
  }
  if (meta === null) {
    // This precedes meta.properties, which would otherwise let the next start create a second cluster with
    // the same ID.
    const lines = response.members.map((member) => `${formatHostAndPort(member)}\n`)
    await writeFile(JOINED_FILE_NAME, lines.join(''))
  }
  return { ...response, directoryId, hasJoined: true, isBootstrapping: false }
}

/**
 * Checks the local evidence that an empty data directory is the start of a new cluster, and not a member's
 * failed mount or new disk. Unlike an address claim, this works while all other brokers are down.
 * @throws AddressConflictError
 */
async function checkFirstBroker({ options, fileSystem, listensForClaims }: JoinContext): Promise<void> {
  const { dataDirectory, nodeId, seedOption } = options
  const rejection = (evidence: string, override: string) =>
    new AddressConflictError(
      `cannot create a new cluster: ${dataDirectory} is empty, but ${evidence}. Check --data and that the disk is mounted. ` +
        `To replace a lost disk, start with --join or --peers and run 'millrace broker replace'. To create a new cluster, ${override}`,
    )
  const marker = memberMarkerOf(dataDirectory)
  if ((await fileSystem.stat(marker)) !== null)
    throw rejection('it held a member of a cluster before', `delete ${marker}`)
  if (listensForClaims && seedOption === 'none' && nodeId > 1)
    throw rejection(
      `node.id=${nodeId} and --peer suggest that there are other brokers`,
      "pass this broker's peer address in --peers",
    )
}

/** Reads a file in the data directory. Returns null if it does not exist. */
async function readText({ options, fileSystem }: JoinContext, name: string): Promise<string | null> {
  const path = `${options.dataDirectory}/${name}`
  return (await fileSystem.stat(path)) === null ? null : String(await readFileIfExists(fileSystem, path))
}

/**
 * Returns the addresses through which to resume a join that ended before the metadata log was created, or
 * null if there was no such join.
 */
async function readInterruptedJoin(context: JoinContext): Promise<string[] | null> {
  const addresses = (await readText(context, JOINED_FILE_NAME))?.trim().split('\n')
  if (addresses === undefined) return null
  context.logger.info(
    'found an interrupted join and resumed it; to create a new cluster instead, pass another --data directory',
    {
      addresses: addresses.join(', '),
    },
  )
  return addresses
}

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
async function join(
  context: BootstrapContext,
  addresses: readonly string[],
  directoryId: Uuid,
  nodeId: number | null,
): Promise<JoinResponse> {
  const { environment, logger, options } = context
  const peer = createPeerContext(context, { directoryId })
  const body = {
    directoryId,
    nodeId,
    rack: options.get('broker.rack') ?? undefined,
    hostId: options.get('broker.host.id') ?? undefined,
    features: SUPPORTED_FEATURE_RANGES,
    seedOption: options.seedOption,
    unsecured: missingProtections(options),
  }
  const loggedReasons = new Map<string, string>()
  for (let round = 1; ; round++)
    for (const address of addresses) {
      try {
        const request = { ...parseHostAndPort(address), name: REQUEST, body, timeoutMs: REQUEST_MS_MAX }
        const response = await requestAsNonMember(peer, request)
        if (isResponse(response)) return response
        throw new PeerRequestError(
          'rejected',
          `the server at ${address} sent an invalid response to the join request`,
          'rejected',
        )
      } catch (error) {
        if (isPermanentError(error)) throw error
        const reason = messageOf(error)
        const isNew = round >= ROUNDS_BEFORE_WARNING && loggedReasons.get(address) !== reason
        if (isNew || round % LOG_INTERVAL_ROUNDS === 0) {
          loggedReasons.set(address, reason)
          const hasResponded = error instanceof PeerRequestError && error.failure === 'rejected'
          const advice = hasResponded
            ? ''
            : ": no broker responded; check that the address is a running broker's --peer address"
          logger.warn(`failed to join the cluster, retrying${advice}`, { address, reason })
        }
      }
      await sleep(environment, RETRY_MS)
    }
}

/** Whether retrying the join request would fail with the same error. */
function isPermanentError(error: unknown): boolean {
  if (error instanceof PeerRejectedError) return error.rejection !== 'too-many-non-members'
  return error instanceof PeerRequestError && error.rejection === 'rejected'
}

/**
 * Handles join requests: registers the new broker, and responds with its node id and the addresses of all
 * members. `selfAddress` is this broker's peer address.
 */
export function serveJoinRequests(context: ClusterContext, selfAddress: PeerAddress): void {
  const { peers, metadata, environment } = context
  peers.serveNonMembers(REQUEST, isRequest, async (request): Promise<JoinResponse> => {
    const { directoryId, nodeId, rack = null, hostId, features, seedOption, unsecured } = request
    const securityError = validateProtections(unsecured, metadata.image.access.get(PROTECTIONS_ENTRY))
    if (securityError !== null) throw new PeerRequestRejection('rejected', securityError)
    const outcome = await metadata.submit({
      kind: 'register-broker',
      brokerId: nodeId,
      directoryId,
      incarnation: uuidFromRandom(environment.randomBytes(16)),
      rack,
      hostId,
      endpoints: [],
      peerAddress: null,
      isJoining: true,
      seedOption,
      features,
    })
    if ('rejected' in outcome)
      throw new PeerRequestRejection('unavailable', 'cluster metadata is temporarily read-only')
    // The id of a disconnected broker becomes available once its replacement is approved. Until then, the
    // joining broker retries.
    const isIdFreeSoon =
      outcome.errorCode === ERROR_CODES.DUPLICATE_BROKER_REGISTRATION &&
      nodeId !== null &&
      nodeId !== metadata.image.nodeId &&
      !peers.isConnected(nodeId)
    if (outcome.errorCode !== 0)
      throw new PeerRequestRejection(
        isIdFreeSoon ? 'unavailable' : 'rejected',
        outcome.message ?? 'the controller rejected the join request',
      )
    const { clusterId, brokers, nodeId: self } = metadata.image
    const members = [...brokers.values()].flatMap(({ id, peerAddress }) => {
      const address = id === self ? selfAddress : peerAddress
      return address === null ? [] : [{ id, ...address }]
    })
    return { clusterId, nodeId: outcome.brokerId, members }
  })
}

/** A request name that no broker serves. Only the result of the connection handshake matters. */
const PROBE_REQUEST = 'handshake-probe'
const PROBE_MS_MAX = 1000

/**
 * Verifies that an initialized data directory belongs to the cluster given in `peer.join`. Otherwise two
 * separate clusters would run unnoticed. Unreachable brokers are ignored.
 * @param isAlone whether the directory knows no other broker. Only then is `peer.initial.brokers` checked too,
 * so that one wrong broker in that list cannot keep the members from starting.
 * @throws `PeerRejectedError` if the directory belongs to a different cluster
 */
export async function verifyClusterId(
  context: Pick<JoinContext, 'options' | 'environment' | 'network' | 'fileSystem'>,
  isAlone: boolean,
): Promise<void> {
  const { options, fileSystem } = context
  const addresses = options.get('peer.join') ?? (isAlone ? options.get('peer.initial.brokers') : null) ?? []
  const meta = addresses.length === 0 ? null : await readMetaProperties(fileSystem, options.dataDirectory)
  const directoryId = uuidFromString(meta?.directoryId ?? '')
  if (meta === null || directoryId === null) return
  const peer = createPeerContext(context, { clusterId: meta.clusterId, nodeId: meta.nodeId, directoryId })
  const probes = addresses.map(async (address) => {
    const request = { ...parseHostAndPort(address), name: PROBE_REQUEST, body: null, timeoutMs: PROBE_MS_MAX }
    await requestAsNonMember(peer, request).catch((error: unknown) => {
      if (error instanceof PeerRejectedError && error.rejection === 'wrong-cluster') throw error
    })
  })
  await Promise.all(probes)
}
