import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { Network } from '../../base/network.ts'
import { type Uuid, uuidFromRandom, uuidFromString, uuidToString } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { findMeta } from '../../storage/directory/directory-meta.ts'
import { type FileSystem, readWhole, replaceFile } from '../../storage/files/file-system.ts'
import type { PeerAddress } from '../metadata/broker-image.ts'
import { BROKERS_MAX } from '../metadata/broker-plans.ts'
import { type FeatureRange, OWN_FEATURES, OWN_RANGES } from '../metadata/features.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { formatHostAndPort, hostAndPortOf } from '../options/host-and-port.ts'
import { isUuid } from '../peers/fields.ts'
import { requestAsGuest } from '../peers/guest.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequestError, RequestRefusal } from '../peers/peer-requests.ts'
import { PeerRefusedError } from '../peers/refusal.ts'
import { either, listOf, nullOr, objectOf, oneOf, text } from '../peers/shapes.ts'
import { agreeOnFounder, checkAddressUnclaimed } from './founding.ts'
import { ADDRESS_FIELDS, isRanges, node } from './metadata-command-shape.ts'

const REQUEST = 'join'
const REQUEST_MS_MAX = 15_000
const RETRY_MS = 500
/** After so many rounds without an answer it is said why, and again when there is another reason. */
const SILENT_ROUNDS = 4
/** The same reason is said again after so many. */
const ROUNDS_PER_LINE = 120
/** Lists the peer addresses of the cluster that accepted this data directory, one on each line. */
const JOINED_NAME = 'joined-cluster'
/** Holds the directory ID that a broker's join requests carry, until one of them succeeds. */
const JOINING_ID_NAME = 'joining-directory-id'

/** Another broker, and where it is reached. */
export interface Member {
  readonly id: number
  readonly host: string
  readonly port: number
}

/** The cluster and the number that a broker has, and its data directory's id. */
export interface BrokerIdentity {
  readonly nodeId: number
  /** null: it begins a cluster of its own. */
  readonly clusterId: string | null
  /** undefined: one of chance. */
  readonly directoryId: Uuid | undefined
  /** Whether the metadata are in the hands of others: its copy of them begins blank. */
  readonly hasJoined: boolean
  /** Whether this start creates the cluster. */
  readonly isFounder: boolean
  /** Brokers that it knows of before it has the metadata. */
  readonly members: readonly Member[]
}

interface Answer {
  readonly clusterId: string
  readonly nodeId: number
  readonly members: readonly Member[]
}

interface Request {
  readonly directoryId: Uuid
  readonly nodeId: number | null
  /** The levels that its release has; a release of before there were levels says none. */
  readonly features?: readonly FeatureRange[] | undefined
}

const isRequest = objectOf<Request>({
  directoryId: isUuid,
  nodeId: nullOr(node),
  features: either(isRanges, oneOf(undefined)),
})

const isAnswer = objectOf<Answer>({
  clusterId: text(100),
  nodeId: node,
  members: listOf(objectOf<Member>({ id: node, ...ADDRESS_FIELDS }), BROKERS_MAX),
})

/**
 * Finds out who a broker is before its data directory is opened: what the directory says, or a number in the cluster that it is to
 * join (`peer.join`), or found with others (`peer.initial.brokers`). Waits until those answer. @throws PeerRequestError or PeerRefusedError
 * where it is refused, FoundingError, AddressConflictError, and StorageError
 */
export async function identify(setting: {
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly logger: Logger
  readonly network: Network
  readonly fileSystem: FileSystem
  /** Whether the directory has a metadata log already. */
  readonly isMember: boolean
  /** Whether to listen for the claims of an existing cluster before creating a new one. */
  readonly listensForClaims: boolean
}): Promise<BrokerIdentity> {
  const { options, environment, fileSystem, isMember } = setting
  const found = await findMeta(fileSystem, options.dataDirectory)
  const known = found?.directoryId == null ? null : uuidFromString(found.directoryId)
  const isNodeSet = options.setText('node.id') !== null
  const nodeId = isNodeSet || found === null ? options.nodeId : found.nodeId
  const alone = { nodeId, clusterId: null, directoryId: undefined, hasJoined: false, members: [] }
  const isFounded = options.get('peer.initial.brokers') !== null
  if (isMember) return { ...alone, isFounder: false }
  const stored = known ?? (await readJoiningId(fileSystem, options.dataDirectory))
  const directoryId = stored ?? uuidFromRandom(environment.randomBytes(16))
  const addresses = isFounded
    ? await agreeOnFounder(setting, directoryId)
    : (options.get('peer.join') ?? (await interruptedJoin(setting)))
  if (addresses === null) {
    if (setting.listensForClaims) await checkAddressUnclaimed(setting, directoryId)
    return { ...alone, directoryId: isFounded ? directoryId : undefined, isFounder: true }
  }
  if (stored === null) {
    // A request can arrive after a restart of its sender. With another ID, it would replace the restarted broker.
    await fileSystem.makeDirectory(options.dataDirectory)
    await replaceFile(
      fileSystem,
      options.dataDirectory,
      JOINING_ID_NAME,
      Buffer.from(uuidToString(directoryId)),
    )
  }
  const { clusterId, ...answer } = await join(setting, addresses, directoryId, isNodeSet ? nodeId : null)
  if (known === null) {
    // A directory that later loses its files must not return under this ID.
    await fileSystem.unlink(`${options.dataDirectory}/${JOINING_ID_NAME}`)
    await fileSystem.syncDirectory(options.dataDirectory)
  }
  if (found === null) {
    // This precedes meta.properties, which would otherwise let the next start create a second cluster with the same ID.
    const lines = answer.members.map((member) => `${formatHostAndPort(member)}\n`)
    await replaceFile(fileSystem, options.dataDirectory, JOINED_NAME, Buffer.from(lines.join('')))
  }
  return { ...answer, clusterId, directoryId, hasJoined: true, isFounder: false }
}

/** Returns the directory ID of an earlier join attempt; null if there was none, or if its file is invalid. */
async function readJoiningId(fileSystem: FileSystem, directory: string): Promise<Uuid | null> {
  const path = `${directory}/${JOINING_ID_NAME}`
  if ((await fileSystem.stat(path)) === null) return null
  return uuidFromString(String(await readWhole(fileSystem, path)))
}

/** The addresses through which to resume a join that ended before the metadata log was created; null if there was none. */
async function interruptedJoin({
  options,
  fileSystem,
  logger,
}: Parameters<typeof identify>[0]): Promise<string[] | null> {
  const path = `${options.dataDirectory}/${JOINED_NAME}`
  if ((await fileSystem.stat(path)) === null) return null
  const addresses = String(await readWhole(fileSystem, path))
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
  { options, environment, logger, network }: Parameters<typeof identify>[0],
  addresses: readonly string[],
  directoryId: Uuid,
  nodeId: number | null,
): Promise<Answer> {
  const incarnation = uuidFromRandom(environment.randomBytes(16))
  const identity = { clusterId: null, nodeId: null, directoryId, incarnation, features: OWN_FEATURES }
  const setting = { network, environment, identity, secret: options.get('peer.secret') }
  const told = new Map<string, string>()
  for (let round = 1; ; round++)
    for (const address of addresses) {
      try {
        const request = { ...hostAndPortOf(address), name: REQUEST, timeoutMs: REQUEST_MS_MAX }
        const answer = await requestAsGuest(setting, {
          ...request,
          body: { directoryId, nodeId, features: OWN_RANGES },
        })
        if (isAnswer(answer)) return answer
        throw new PeerRequestError(
          'refused',
          `the server at ${address} sent an invalid response to the join request`,
          'refused',
        )
      } catch (error) {
        if (isFinal(error)) throw error
        const reason = error instanceof Error ? error.message : String(error)
        const isNew = round >= SILENT_ROUNDS && told.get(address) !== reason
        if (isNew || round % ROUNDS_PER_LINE === 0) {
          told.set(address, reason)
          const isAnswered = error instanceof PeerRequestError && error.failure === 'refused'
          const advice = isAnswered
            ? ''
            : ": no broker responded; check that the address is a running broker's --peer address"
          logger.warn(`failed to join the cluster, retrying${advice}`, { address, reason })
        }
      }
      await new Promise<void>((resolve) => environment.setTimer(RETRY_MS, resolve))
    }
}

/** Whether asking again would bring the same answer. */
function isFinal(error: unknown): boolean {
  if (error instanceof PeerRefusedError) return error.refusal !== 'too-many-guests'
  return error instanceof PeerRequestError && error.refusal === 'refused'
}

/** Lets others join: they get a number, and hear of all members. This one is reached at `own`. */
export function serveJoining(
  peers: PeerNetwork,
  metadata: MetadataNode,
  environment: Environment,
  own: PeerAddress,
): void {
  peers.serveGuests(REQUEST, isRequest, async ({ directoryId, nodeId, features }): Promise<Answer> => {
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
    if ('refused' in outcome)
      throw new RequestRefusal('unavailable', 'cluster metadata is temporarily read-only')
    // One that is gone gives up its number when it has been missed for long enough: until then it is asked again.
    const isFreeSoon =
      outcome.errorCode === ERROR_CODES.DUPLICATE_BROKER_REGISTRATION &&
      nodeId !== null &&
      nodeId !== metadata.image.nodeId &&
      !peers.isConnected(nodeId)
    if (outcome.errorCode !== 0)
      throw new RequestRefusal(
        isFreeSoon ? 'unavailable' : 'refused',
        outcome.message ?? 'the controller rejected the join request',
      )
    const { clusterId, brokers, nodeId: self } = metadata.image
    const members = [...brokers.values()].flatMap(({ id, peerAddress }) => {
      const address = id === self ? own : peerAddress
      return address === null ? [] : [{ id, ...address }]
    })
    return { clusterId, nodeId: outcome.brokerId, members }
  })
}
