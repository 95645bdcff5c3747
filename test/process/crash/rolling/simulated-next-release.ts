import { RELEASE_LEVEL_MAX } from '../../../../src/base/format-version.ts'
import { ROW_BYTES } from '../../../../src/extensions/jobs/state/job-row.ts'
import { edit, type Mutant } from '../../../harness/mutant.ts'
import { buildMutantBroker } from '../build-mutant.ts'

const METADATA = 'src/broker/metadata'
const JOBS = 'src/extensions/jobs'
const MANIFEST = 'src/backup/repository/manifest.js'
/** The feature level that the next release adds. */
export const NEXT_LEVEL = RELEASE_LEVEL_MAX + 1
const LEVEL_IMPORT = "import { releaseLevelOf } from '../metadata/features.js';\n"

/** The value of the field that the next release adds to each job and lock, once its level is finalized. */
export const ADDED_VALUE = 0x1234
const JOB_GATE = `addedField: featureLevel >= ${NEXT_LEVEL} ? ${ADDED_VALUE} : 0,`
const MANIFEST_GATE = `const addedField = backup.featureLevel >= ${NEXT_LEVEL} ? ${ADDED_VALUE} : undefined;`

/** Appends two bytes to a job's row. The HTTP API returns them as `added_field`. */
const JOB_ROW_EDITS = [
  edit(`${JOBS}/state/job-row.js`, `const ROW_BYTES = ${ROW_BYTES};`, `const ROW_BYTES = ${ROW_BYTES + 2};`),
  edit(
    `${JOBS}/state/job-row.js`,
    'tag: read24(rows, at + AT.tag),',
    `tag: read24(rows, at + AT.tag), addedField: rows.getUint16(at + ${ROW_BYTES}),`,
  ),
  edit(
    `${JOBS}/state/job-row.js`,
    'at += ROW_BYTES;',
    `rows.setUint16(at + ${ROW_BYTES}, job.addedField); at += ROW_BYTES;`,
  ),
  edit(`${JOBS}/state/job-enqueue.js`, '{ wallMs, random }', '{ wallMs, random, featureLevel }'),
  edit(`${JOBS}/state/job-enqueue.js`, 'isIsolated: false,', `isIsolated: false, ${JOB_GATE}`),
  edit(
    `${JOBS}/state/job-queries.js`,
    'timeoutMs: timeoutMs || null,',
    'timeoutMs: timeoutMs || null, addedField: job.addedField,',
  ),
  edit(
    `${JOBS}/http/job-json.js`,
    'stopping: isStopping,',
    'stopping: isStopping, added_field: job.addedField || undefined,',
  ),
]

/** Adds a field to the event that grants a lock. The HTTP API returns it as `added_field`. */
const LOCK_EVENT_EDITS = [
  edit(
    'src/extensions/locks/state/lock-machine.js',
    'const grant = { token, ...request };',
    `const grant = { token, ...request, ...(context.featureLevel >= ${NEXT_LEVEL} && { addedField: ${ADDED_VALUE} }) };`,
  ),
  edit(
    'src/extensions/locks/http/lock-routes.js',
    'delayMs, expiresInMs }) {',
    'delayMs, expiresInMs, addedField }) {',
  ),
  edit(
    'src/extensions/locks/http/lock-routes.js',
    'delay_ms: delayMs, expires_in_ms: expiresInMs',
    'delay_ms: delayMs, expires_in_ms: expiresInMs, added_field: addedField',
  ),
]

/** Adds a field to the header and the body of a backup manifest. A manifest of the new level is invalid without it. */
const MANIFEST_EDITS = [
  edit(
    MANIFEST,
    'const header = headerOf(backup);',
    `${MANIFEST_GATE} const header = { ...headerOf(backup), addedField };`,
  ),
  edit(
    MANIFEST,
    '{ topics: [...topics.values()], packs,',
    '{ addedField, topics: [...topics.values()], packs,',
  ),
  edit(
    MANIFEST,
    'export function manifestKey(',
    "for (const schema of [HEADER_SCHEMA, BODY_SCHEMA]) schema.properties.addedField = integer('added field');\nexport function manifestKey(",
  ),
  edit(
    MANIFEST,
    'const { topics, packs, sweep, erasures, deletedTopics } = parseDocument(name, isOld ? OLD_BODY_SCHEMA : BODY_SCHEMA, body);',
    `const { topics, packs, sweep, erasures, deletedTopics, addedField } = parseDocument(name, isOld ? OLD_BODY_SCHEMA : BODY_SCHEMA, body);
    if (header.featureLevel >= ${NEXT_LEVEL} && addedField !== ${ADDED_VALUE}) throw invalidFieldError(name, 'added field');`,
  ),
]

/**
 * A simulated next release with one more level of `millrace.version`. At that level, it logs each leader
 * report in a metadata record that this release cannot read. It also sends commands under a request name that
 * this release does not serve, and stores a new field in jobs, locks and backup manifests. At every level, it adds
 * a field to the services' events, which this release must ignore.
 */
export const NEXT_RELEASE: Mutant = {
  name: 'the next release',
  edits: [
    ...JOB_ROW_EDITS,
    ...LOCK_EVENT_EDITS,
    ...MANIFEST_EDITS,
    edit(
      'src/base/format-version.js',
      `const RELEASE_LEVEL_MAX = ${RELEASE_LEVEL_MAX};`,
      `const RELEASE_LEVEL_MAX = ${NEXT_LEVEL};`,
    ),
    edit(
      'src/state-machine/service/message-pack-codec.js',
      'packr.pack(event)',
      'packr.pack({ ...event, addedLater: true })',
    ),
    edit(
      `${METADATA}/feature-upgrade.js`,
      "'features-finalized': 1,",
      `'features-finalized': 1, 'report-logged': ${NEXT_LEVEL},`,
    ),
    edit(
      `${METADATA}/metadata-codec.js`,
      'const SCHEMAS = {',
      "const SCHEMAS = { 'report-logged': objectOf({ leader: integer }),",
    ),
    edit(
      `${METADATA}/metadata-image.js`,
      "case 'ids-checkpoint':",
      "case 'report-logged':\n                return null;\n            case 'ids-checkpoint':",
    ),
    edit(
      `${METADATA}/metadata-machine.js`,
      'return singleItemResult(command.kind, planPartitionReports(command, this.state));',
      `{
                    const decision = singleItemResult(command.kind, planPartitionReports(command, this.state));
                    if (releaseLevelOf(this.state) >= ${NEXT_LEVEL} && decision.events.length > 0)
                        decision.events.push({ kind: 'report-logged', leader: command.brokerId });
                    return decision;
                }`,
    ),
    edit(
      `${METADATA}/metadata-machine.js`,
      'import { planFeatureUpgrade,',
      `${LEVEL_IMPORT.replace('../metadata', '.')}import { planFeatureUpgrade,`,
    ),
    edit(
      'src/broker/cluster/peer-controller-client.js',
      'this.#peers.serve(REQUEST, isMetadataCommand',
      "this.metadataNode = metadata;\n        for (const name of [REQUEST, 'commands'])\n            this.#peers.serve(name, isMetadataCommand",
    ),
    edit(
      'src/broker/cluster/peer-controller-client.js',
      'const response = await this.#peers.request(node, REQUEST, command',
      `const isNew = this.metadataNode !== undefined && releaseLevelOf(this.metadataNode.image) >= ${NEXT_LEVEL};\n        const response = await this.#peers.request(node, isNew ? 'commands' : REQUEST, command`,
    ),
    edit(
      'src/broker/cluster/peer-controller-client.js',
      'import { isMetadataCommand }',
      `${LEVEL_IMPORT}import { isMetadataCommand }`,
    ),
  ],
}

/** Variants of the next release that omit a check of the feature level, or lose a new field. The upgrade test must detect each one. */
export const UNGATED_MUTANTS: readonly Mutant[] = [
  {
    name: 'a longer job row is written before the level is finalised',
    edits: [edit(`${JOBS}/state/job-enqueue.js`, JOB_GATE, `addedField: ${ADDED_VALUE},`)],
  },
  {
    name: 'the appended field of a job row is not stored',
    edits: [edit(`${JOBS}/state/job-codec.js`, 'usedBytes = index + 1;', ';')],
  },
  {
    name: 'a new manifest field is written before the level is finalised',
    edits: [edit(MANIFEST, MANIFEST_GATE, `const addedField = ${ADDED_VALUE};`)],
  },
  {
    name: 'the services do not receive the level',
    edits: [
      edit(
        'src/state-machine/command-processor.js',
        'featureLevel: this.#log.featureLevel,',
        'featureLevel: 1,',
      ),
    ],
  },
  {
    name: 'a new record type is written before the level is finalised, and the level table does not gate it',
    edits: [
      edit(`${METADATA}/metadata-machine.js`, `releaseLevelOf(this.state) >= ${NEXT_LEVEL}`, 'true'),
      edit(`${METADATA}/feature-upgrade.js`, `'report-logged': ${NEXT_LEVEL},`, "'report-logged': 1,"),
    ],
  },
  {
    name: 'a new record type is proposed before the level is finalised',
    edits: [edit(`${METADATA}/metadata-machine.js`, `releaseLevelOf(this.state) >= ${NEXT_LEVEL}`, 'true')],
  },
  {
    name: 'a new peer request is sent before the level is finalised',
    edits: [
      edit(
        'src/broker/cluster/peer-controller-client.js',
        `releaseLevelOf(this.metadataNode.image) >= ${NEXT_LEVEL}`,
        'true',
      ),
    ],
  },
]

/** Builds the simulated next release, optionally with a mutant's edits. Resolves to its entry point. */
export async function buildNextRelease(mutant: Mutant | null = null): Promise<string> {
  const { name, edits } = NEXT_RELEASE
  return await buildMutantBroker({ name, edits: [...edits, ...(mutant?.edits ?? [])] })
}
