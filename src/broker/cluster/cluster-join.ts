import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { Network } from '../../base/network.ts'
import { sleep } from '../../base/timing.ts'
import { type Uuid, uuidFromRandom, uuidFromString, uuidToString } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { readMetaProperties } from '../../storage/directory/directory-identity.ts'
import { type FileSystem, readFileIfExists, replaceFileAtomically } from '../../storage/files/file-system.ts'
import type { PeerAddress } from '../metadata/broker-image.ts'
import { BROKERS_MAX } from '../metadata/broker-registration.ts'
import { type FeatureRange, HANDSHAKE_FEATURES, SUPPORTED_FEATURE_RANGES } from '../metadata/features.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { formatHostAndPort, parseHostAndPort } from '../options/host-and-port.ts'
import { isUuid } from '../peers/field-validation.ts'
import { requestAsNonMember } from '../peers/non-member-connection.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRejectedError } from '../peers/peer-rejected-error.ts'
import { PeerRequestError, PeerRequestRejection } from '../peers/peer-requests.ts'
import { boundedString, either, listOf, nullOr, objectOf, oneOf } from '../peers/schemas.ts'
import { checkAddressUnclaimed, negotiateBootstrap } from './cluster-bootstrap.ts'
import { ADDRESS_FIELDS, isFeatureRangeList, isNodeId } from './metadata-command-schema.ts'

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
export interface PeerBroker {
  readonly id: number
  readonly host: string
  readonly port: number
}

/** The cluster id, node id and data directory id with which a broker starts. */
export interface BrokerIdentity {
  readonly nodeId: number
  /** The id of the cluster that was just joined, or null if this start did not join one. */
  readonly clusterId: string | null
  /** If undefined, a new data directory gets a random id. */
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

interface JoinResponse {
  readonly clusterId: string
  readonly nodeId: number
  readonly members: readonly PeerBroker[]
}

interface JoinRequest {
  readonly directoryId: Uuid
  readonly nodeId: number | null
  /** The feature levels that the joining broker supports. Absent in releases that predate feature levels. */
  readonly features?: readonly FeatureRange[] | undefined
}

const isRequest = objectOf<JoinRequest>({
  directoryId: isUuid,
  nodeId: nullOr(isNodeId),
  features: either(isFeatureRangeList, oneOf(undefined)),
})

const isResponse = objectOf<JoinResponse>({
  clusterId: boundedString(100),
  nodeId: isNodeId,
  members: listOf(objectOf<PeerBroker>({ id: isNodeId, ...ADDRESS_FIELDS }), BROKERS_MAX),
})

/**
 * Determines a broker's identity before its data directory is opened. An existing member reads it from the
 * directory. A new broker joins a cluster (`peer.join`) or bootstraps one with other brokers
 * (`peer.initial.brokers`), and waits until they respond.
 * @throws PeerRequestError or `PeerRejectedError` if the cluster rejects the broker
 * @throws ClusterBootstrapError, AddressConflictError or StorageError
 */
export async function resolveBrokerIdentity(context: {
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly logger: Logger
  readonly network: Network
  readonly fileSystem: FileSystem
  /** Whether the directory has a metadata log already. */
  readonly isMember: boolean
  /** Whether to listen for the address claims of an existing cluster before creating a new one. */
  readonly listensForClaims: boolean
}): Promise<BrokerIdentity> {
  const { options, environment, fileSystem, isMember } = context
  const meta = await readMetaProperties(fileSystem, options.dataDirectory)
  const metaDirectoryId = meta?.directoryId == null ? null : uuidFromString(meta.directoryId)
  const isNodeIdConfigured = options.configuredText('node.id') !== null
  const nodeId = isNodeIdConfigured || meta === null ? options.nodeId : meta.nodeId
  const localIdentity = { nodeId, clusterId: null, directoryId: undefined, hasJoined: false, members: [] }
  const hasInitialBrokers = options.get('peer.initial.brokers') !== null
  if (isMember) return { ...localIdentity, isBootstrapping: false }
  const storedDirectoryId = metaDirectoryId ?? (await readJoiningId(fileSystem, options.dataDirectory))
  const directoryId = storedDirectoryId ?? uuidFromRandom(environment.randomBytes(16))
  const addresses = hasInitialBrokers
    ? await negotiateBootstrap(context, directoryId)
    : (options.get('peer.join') ?? (await readInterruptedJoin(context)))
  if (addresses === null) {
    if (context.listensForClaims) await checkAddressUnclaimed(context, directoryId)
    return {
      ...localIdentity,
      directoryId: hasInitialBrokers ? directoryId : undefined,
      isBootstrapping: true,
    }
  }
  if (storedDirectoryId === null) {
    // A request can arrive after a restart of its sender. With another ID, it would replace the restarted
    // broker.
    await fileSystem.makeDirectory(options.dataDirectory)
    await replaceFileAtomically(
      fileSystem,
      options.dataDirectory,
      JOINING_ID_FILE_NAME,
      Buffer.from(uuidToString(directoryId)),
    )
  }
  const { clusterId, ...response } = await join(
    context,
    addresses,
    directoryId,
    isNodeIdConfigured ? nodeId : null,
  )
  if (metaDirectoryId === null) {
    // A directory that later loses its files must not return under this ID.
    await fileSystem.unlink(`${options.dataDirectory}/${JOINING_ID_FILE_NAME}`)
    await fileSystem.syncDirectory(options.dataDirectory)
  }
  if (meta === null) {
    // This precedes meta.properties, which would otherwise let the next start create a second cluster with
    // the same ID.
    const lines = response.members.map((member) => `${formatHostAndPort(member)}\n`)
    await replaceFileAtomically(
      fileSystem,
      options.dataDirectory,
      JOINED_FILE_NAME,
      Buffer.from(lines.join('')),
    )
  }
  return { ...response, clusterId, directoryId, hasJoined: true, isBootstrapping: false }
}

/** Returns the directory ID of an earlier join attempt, or null if there was none or its file is invalid. */
async function readJoiningId(fileSystem: FileSystem, directory: string): Promise<Uuid | null> {
  const path = `${directory}/${JOINING_ID_FILE_NAME}`
  if ((await fileSystem.stat(path)) === null) return null
  return uuidFromString(String(await readFileIfExists(fileSystem, path)))
}

/**
 * Returns the addresses through which to resume a join that ended before the metadata log was created, or
 * null if there was no such join.
 */
async function readInterruptedJoin({
  options,
  fileSystem,
  logger,
}: Parameters<typeof resolveBrokerIdentity>[0]): Promise<string[] | null> {
  const path = `${options.dataDirectory}/${JOINED_FILE_NAME}`
  if ((await fileSystem.stat(path)) === null) return null
  const addresses = String(await readFileIfExists(fileSystem, path))
    .trim()
    .split('\n')
  logger.info(
    'found an interrupted join and resumed it; to create a new cluster instead, empty the data directory',
    {
      addresses: addresses.join(', '),
    },
  )
  return addresses
}

async function join(
  { options, environment, logger, network }: Parameters<typeof resolveBrokerIdentity>[0],
  addresses: readonly string[],
  directoryId: Uuid,
  nodeId: number | null,
): Promise<JoinResponse> {
  const incarnation = uuidFromRandom(environment.randomBytes(16))
  const identity = { clusterId: null, nodeId: null, directoryId, incarnation, features: HANDSHAKE_FEATURES }
  const context = { network, environment, identity, secret: options.get('peer.secret') }
  const loggedReasons = new Map<string, string>()
  for (let round = 1; ; round++)
    for (const address of addresses) {
      try {
        const request = { ...parseHostAndPort(address), name: REQUEST, timeoutMs: REQUEST_MS_MAX }
        const response = await requestAsNonMember(context, {
          ...request,
          body: { directoryId, nodeId, features: SUPPORTED_FEATURE_RANGES },
        })
        if (isResponse(response)) return response
        throw new PeerRequestError(
          'rejected',
          `the server at ${address} sent an invalid response to the join request`,
          'rejected',
        )
      } catch (error) {
        if (isPermanentError(error)) throw error
        const reason = error instanceof Error ? error.message : String(error)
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
export function serveJoinRequests(
  peers: PeerNetwork,
  metadata: MetadataNode,
  environment: Environment,
  selfAddress: PeerAddress,
): void {
  peers.serveNonMembers(
    REQUEST,
    isRequest,
    async ({ directoryId, nodeId, features }): Promise<JoinResponse> => {
      const outcome = await metadata.submit({
        kind: 'register-broker',
        brokerId: nodeId,
        directoryId,
        incarnation: uuidFromRandom(environment.randomBytes(16)),
        rack: null,
        endpoints: [],
        peerAddress: null,
        isJoining: true,
        features,
      })
      if ('rejected' in outcome)
        throw new PeerRequestRejection('unavailable', 'cluster metadata is temporarily read-only')
      // The id of a disconnected broker becomes available once that broker is fenced. Until then, the joining
      // broker retries.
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
    },
  )
}
