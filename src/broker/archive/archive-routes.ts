import { bindRoutes, defineRoute } from '../../endpoint/define-route.ts'
import { failWith } from '../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  enumOf,
  exactObject,
  integer,
  nullableString,
  object,
  string,
} from '../../endpoint/json-schemas.ts'
import { gatewayProblemResponse, STILL_STARTING } from '../../gateway/http/problem.ts'
import { StoreError } from '../../storage/objects/object-store.ts'
import type { BrokerSecurity } from '../auth/broker-security.ts'
import { InvalidEntryError } from '../metadata/cluster-entry.ts'
import type { CheckReport } from './archive-admin.ts'
import type { LazyArchive } from './lazy-archive.ts'

type GetComponents = () => { readonly archive: LazyArchive; readonly security: BrokerSecurity } | null

const PARTITION = { topic: string('The topic name.'), partition: integer('The partition index.') }
const DAMAGE = object('ArchiveDamage', {
  description: 'An offset range that cannot be read from the archive, or whose object has erased records.',
  properties: {
    kind: enumOf(
      ['missing', 'corrupt', 'erased'],
      'Whether no object has the range, its object is corrupt, or its object has erased records.',
    ),
    ...PARTITION,
    start_offset: integer('The first offset.'),
    end_offset: integer('The offset after the last one.'),
    local_start_offset: integer('The leader still has the records from this offset on.'),
    message: string('The folder or object, and its defect.'),
  },
})
const UNCHECKED = object('UncheckedPartition', {
  description: 'A partition without an available leader.',
  properties: PARTITION,
})
const UNACCOUNTED = object('UnaccountedObjects', {
  description: 'Objects that this cluster neither reads nor deletes.',
  properties: {
    prefix: string("A folder, another cluster's prefix, or the key of one object."),
    object_count: integer('The number of objects.'),
    size_bytes: integer('Their total size.'),
  },
})
const CHECK = object('ArchiveCheck', {
  description:
    'A check of the archive. The lists are empty until it is done, and have at most 1,000 entries each.',
  properties: {
    id: string('The ID with which you poll the check.'),
    done: boolean('Whether the check has ended.'),
    error: nullableString('Why the check ended early, or null.'),
    object_count: integer('The number of objects that were checked.'),
    size_bytes: integer('Their total size.'),
    damaged_count: integer('The number of damaged ranges.'),
    replaced_count: integer('The number of objects that `erase` has replaced.'),
    unchecked_count: integer('The number of partitions that could not be checked.'),
    unaccounted_count: integer('The number of prefixes with unaccounted objects.'),
    damaged: arrayOf(DAMAGE, 'The damaged ranges.'),
    unchecked: arrayOf(UNCHECKED, 'The partitions that could not be checked.'),
    unaccounted: arrayOf(UNACCOUNTED, 'The unaccounted objects.'),
  },
})
const ADOPTION = object('ArchiveAdoption', {
  description: 'The result of an adoption, or of its dry run.',
  properties: {
    cluster_id: string('The ID of this cluster.'),
    previous_owners: arrayOf({ type: 'string' }, 'The clusters that owned objects before the request.'),
  },
})

const ID = '5d1c0a7be2f94c36'
const CLUSTER_ID = 'kLrN6Yh0QyOhQ9kYlbHzUg'
const COUNTS = {
  object_count: 0,
  size_bytes: 0,
  damaged_count: 0,
  replaced_count: 0,
  unchecked_count: 0,
  unaccounted_count: 0,
}
const STARTED = { id: ID, done: false, error: null, ...COUNTS, damaged: [], unchecked: [], unaccounted: [] }
const DOCS = {
  startArchiveCheck: {
    summary: 'Start a check of the archive',
    description:
      "Looks for missing, corrupt and unaccounted objects, and for erased records, in the background. It cancels this broker's previous check. Without `erase`, it replaces and deletes nothing. Poll it on the same broker at least once per minute, or it is cancelled.",
    example: { request: { full: false }, response: STARTED },
  },
  getArchiveCheck: {
    summary: 'Get a check of the archive',
    description: "Returns the progress or the result of this broker's latest check.",
    example: {
      parameters: { id: ID },
      response: { ...STARTED, done: true, object_count: 310, size_bytes: 10_401_873_920 },
    },
  },
  adoptArchive: {
    summary: 'Adopt the archive',
    description:
      'Makes a restored or promoted cluster delete the expired objects of the clusters from which it descends. Never call this on a test restore: it would delete records of the original. The status is 409 if another cluster has adopted them.',
    example: {
      request: { confirm: CLUSTER_ID },
      response: { cluster_id: CLUSTER_ID, previous_owners: ['MkU3OEVBNTcwNTJENDM2Qk'] },
    },
  },
} as const

const NO_ARCHIVE = gatewayProblemResponse(
  'conflict',
  'this broker has no archive: start it with remote.storage.url',
)
const ALTER = { operation: 'alter', type: 'cluster' } as const

/** Returns the routes of `millrace archive`. `getComponents` returns null while the broker is starting. */
export function archiveRoutes(getComponents: GetComponents): readonly HttpRoute[] {
  return bindRoutes('Cluster', DOCS, getComponents, { startArchiveCheck, getArchiveCheck, adoptArchive })
}

function archiveOf(getComponents: GetComponents) {
  return (getComponents() ?? failWith(STILL_STARTING)).archive.loaded ?? failWith(NO_ARCHIVE)
}

const startArchiveCheck = defineRoute('POST', '/v1/archive/checks', {
  requires: ALTER,
  body: exactObject('ArchiveCheckRequest', {
    properties: {
      full: boolean('Download all records, instead of only the headers.', { default: false }),
      erase: boolean('Replace the objects that have erased records, instead of reporting them.', {
        default: false,
      }),
    },
    required: [],
  }),
  responseSchemas: { 202: CHECK },
  handle({ body }, getComponents: GetComponents) {
    return jsonResponse(
      202,
      checkJson(archiveOf(getComponents).admin.startCheck(body.full === true, body.erase === true)),
    )
  },
})

const getArchiveCheck = defineRoute('GET', '/v1/archive/checks/:id', {
  requires: { operation: 'describe', type: 'cluster' },
  parameters: { id: string('The ID of the check.', { maxLength: 64 }) },
  responseSchemas: { 200: CHECK },
  handle({ parameters }, getComponents: GetComponents) {
    const report = archiveOf(getComponents).admin.poll(parameters.id)
    const detail = 'this broker has no such check: it has restarted, or another check has replaced this one'
    return report === null
      ? gatewayProblemResponse('not-found', detail)
      : jsonResponse(200, checkJson(report))
  },
})

const adoptArchive = defineRoute('POST', '/v1/archive/adopt', {
  requires: ALTER,
  isSelfAuditing: true,
  body: exactObject('ArchiveAdoptionRequest', {
    properties: { confirm: string('The ID of this cluster. Omit it for a dry run.', { maxLength: 300 }) },
    required: [],
  }),
  responseSchemas: { 200: ADOPTION },
  async handle(request, getComponents: GetComponents) {
    const { admin, context } = archiveOf(getComponents)
    const { confirm } = request.body
    const { clusterId } = context.metadata.image
    if (confirm !== undefined) {
      if (confirm !== clusterId)
        return gatewayProblemResponse('conflict', `this is another cluster: its ID is ${clusterId}`)
      getComponents()?.security.audit?.recordChange(request, 'adoptArchive', [context.store.url])
    }
    try {
      return jsonResponse(200, {
        cluster_id: clusterId,
        previous_owners: await admin.adopt(confirm === undefined),
      })
    } catch (error) {
      if (error instanceof InvalidEntryError) return gatewayProblemResponse('conflict', error.message)
      if (!(error instanceof StoreError)) throw error
      return gatewayProblemResponse(error.kind === 'exists' ? 'conflict' : 'not-ready', error.message)
    }
  },
})

function checkJson(report: CheckReport) {
  const { id, isDone, error, counts } = report
  const ifDone = <Item>(items: Item[]) => (isDone ? items : [])
  return {
    id,
    done: isDone,
    error,
    object_count: report.objects,
    size_bytes: report.bytes,
    damaged_count: counts.damaged,
    replaced_count: report.replacedCount,
    unchecked_count: counts.unchecked,
    unaccounted_count: counts.unaccounted,
    damaged: ifDone(report.damaged).map(({ startOffset, endOffset, localStartOffset, ...rest }) => ({
      ...rest,
      start_offset: startOffset,
      end_offset: endOffset,
      local_start_offset: localStartOffset,
    })),
    unchecked: ifDone(report.unchecked),
    unaccounted: ifDone(report.unaccounted).map(({ prefix, objects, bytes }) => ({
      prefix,
      object_count: objects,
      size_bytes: bytes,
    })),
  }
}
