import { differingConfigs } from '../../kafka-client/admin/config-admin.ts'
import { type LogSize, PartitionReader, totalSize } from '../../kafka-client/admin/partition-reader.ts'
import {
  createTopic,
  deleteTopic,
  describeTopic,
  findTopic,
  listTopics,
  type TopicDescription,
} from '../../kafka-client/admin/topic-admin.ts'
import type { TopicSpecification } from '../../kafka-client/admin/topic-specification.ts'
import { isKafkaError, KafkaError } from '../../kafka-client/client-error.ts'
import { partitionKey } from '../../kafka-client/topic-partition.ts'
import { delayTopicOf } from '../../model/formats/delay-headers.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatBytes, formatCount } from '../common/io/format-quantities.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { forEachName, listUserTopics, REGEX_HELP, resolveTopicNames } from '../common/names/name-arguments.ts'
import { collectKeyValues, parseCount } from '../common/option-parsers.ts'
import { addTopicChangeCommands } from './alter-commands.ts'

/** The options of `topic create`. */
interface TopicCreateOptions {
  readonly partitions?: number
  readonly replicationFactor?: number
  readonly config?: Readonly<Record<string, string>>
  readonly delay?: boolean
  readonly ifNotExists?: boolean
  readonly dryRun?: boolean
}

/**
 * Implements `topic create`: creates topics with the same settings. Continues if a topic cannot be created.
 */
async function topicCreate(
  session: CliSession,
  names: readonly string[],
  options: TopicCreateOptions,
): Promise<number> {
  const { io } = session
  const { partitions, replicationFactor, config } = options
  return forEachName(session, names, async (name) => {
    const spec = { name, partitions, replicationFactor, configs: config ?? {} }
    if (options.delay !== true) {
      await createAndReport(session, spec, options)
      return
    }
    const partitionCount = await createAndReport(session, spec, options).catch((error) => {
      if (!options.ifNotExists && isKafkaError(error, 'TOPIC_ALREADY_EXISTS'))
        io.log(
          `pass --if-not-exists to keep the existing topic ${name} and create only ${delayTopicOf(name)}, the topic that holds its delayed records`,
        )
      throw error
    })
    const delayTopic = { name: delayTopicOf(name), configs: { 'delayed.target': name }, replicationFactor }
    // Use the same partition count, because a delayed record is delivered to the partition with the same
    // index.
    await createDelayTopic(session, { ...delayTopic, partitions: partitionCount }, name, options)
  })
}

/**
 * Creates the delay topic that holds records for `target` until they are due. Even with `--if-not-exists`, an
 * existing topic is accepted only if it delivers to `target`.
 */
async function createDelayTopic(
  session: CliSession,
  delayTopic: TopicSpecification,
  target: string,
  options: TopicCreateOptions,
): Promise<void> {
  const { io } = session
  try {
    await createAndReport(session, delayTopic, { ...options, ifNotExists: false })
  } catch (error) {
    if (!isKafkaError(error, 'TOPIC_ALREADY_EXISTS')) throw error
    const { configs } = await describeTopic(session.cluster, delayTopic.name)
    if (configs['delayed.target'] !== target) {
      const fixCommand = `millrace config set topic ${delayTopic.name} delayed.target=${target}`
      io.log(
        `topic ${delayTopic.name} exists but is not a delay topic for ${target}: to make it one, run '${fixCommand}'. Its records are then delivered to ${target} when they are due`,
      )
      throw error
    }
    await createAndReport(session, delayTopic, options)
  }
}

/**
 * Creates one topic and prints the result. Returns its partition count, or -1 if the broker does not report
 * it.
 */
async function createAndReport(
  { io, json, output, cluster }: CliSession,
  specification: TopicSpecification,
  { ifNotExists, dryRun }: TopicCreateOptions,
): Promise<number> {
  const { name } = specification
  const validateOnly = dryRun === true
  try {
    const created = await createTopic(cluster, specification, { validateOnly })
    const { partitions, replicationFactor } = created
    if (json)
      await output.json({
        name,
        partition_count: partitions,
        replication_factor: replicationFactor,
        created: !validateOnly,
      })
    else {
      const verb = validateOnly ? 'would create' : 'created'
      io.log(`${verb} topic ${name}${formatLayout(partitions, replicationFactor)}`)
      if (replicationFactor === 2 && created.needsMajority)
        io.log(
          'note: writes need a majority of replicas, so with 2 replicas both must be up; use 3 to tolerate a broker failure',
        )
    }
    return partitions
  } catch (error) {
    if (ifNotExists !== true || !isKafkaError(error, 'TOPIC_ALREADY_EXISTS')) throw error
    const { partitions } = await findTopic(cluster, name)
    const replicationFactor = partitions[0]?.replicas.length ?? 0
    await requireAsSpecified(cluster, specification, { partitions: partitions.length, replicationFactor })
    await output.status(
      { name, partition_count: partitions.length, replication_factor: replicationFactor, created: false },
      `topic ${name} already exists${formatLayout(partitions.length, replicationFactor)}`,
    )
    return partitions.length
  }
}

/** @throws KafkaError if an existing topic differs in a setting that the specification names */
async function requireAsSpecified(
  cluster: CliSession['cluster'],
  specification: TopicSpecification,
  layout: { readonly partitions: number; readonly replicationFactor: number },
): Promise<void> {
  const { name, configs = {} } = specification
  const labels = { partitions: 'the partition count', replicationFactor: 'the replication factor' } as const
  const differences = (['partitions', 'replicationFactor'] as const)
    .filter((field) => (specification[field] ?? -1) > 0 && specification[field] !== layout[field])
    .map((field) => `${labels[field]} is ${layout[field]} instead of ${specification[field]}`)
  for (const { name: config, value } of await differingConfigs(cluster, { kind: 'topic', name }, configs))
    differences.push(`${config} is ${value || 'not set'} instead of ${configs[config]}`)
  if (differences.length > 0)
    throw new KafkaError(ERROR_CODES.TOPIC_ALREADY_EXISTS, `create topic ${name}`, {
      hint: `${differences.join(', and ')}: change the topic (see 'millrace topic --help'), or the options`,
    })
}

function formatLayout(partitions: number, replicationFactor: number): string {
  if (partitions < 0) return ''
  return `: ${formatCount(partitions, 'partition')}, replication factor ${replicationFactor}`
}

/** The options of `topic list`. */
interface TopicListOptions {
  readonly internal?: boolean
  readonly sizes?: boolean
  readonly regex?: boolean
}

/**
 * Implements `topic list`: prints the partition count and replication factor of the given topics, or of all
 * topics.
 */
async function topicList(
  session: CliSession,
  args: readonly string[],
  options: TopicListOptions,
): Promise<void> {
  const { output } = session
  const allTopics = await listTopics(session.cluster)
  const selected =
    args.length === 0
      ? allTopics.filter(({ internal }) => options.internal === true || !internal).map(({ name }) => name)
      : await resolveTopicNames(session, args, options)
  const topics = allTopics.filter(({ name }) => selected.includes(name))
  const missing = selected.find((arg) => !allTopics.some(({ name }) => name === arg))
  const sizeOf = options.sizes ? await readSizes(session, topics) : null
  const rows = topics.map(({ name, partitions, internal }) => {
    const replicationFactor = partitions[0]?.replicas.length ?? 0
    return {
      name,
      partition_count: partitions.length,
      replication_factor: replicationFactor,
      internal,
      ...sizeToJson(sizeOf?.(name)),
    }
  })
  await output.list(rows, {
    empty: missing === undefined ? 'no topics' : undefined,
    columns: [
      { title: 'TOPIC', name: true, value: (row) => row.name },
      { title: 'PARTITIONS', numeric: true, value: (row) => row.partition_count },
      { title: 'REPLICAS', numeric: true, value: (row) => row.replication_factor },
      { title: 'LOCAL', numeric: true, isHidden: !sizeOf, value: (row) => formatSize(row.size_bytes) },
      {
        title: 'ARCHIVED',
        numeric: true,
        isHidden: !sizeOf,
        value: (row) => formatSize(row.archived_bytes),
      },
    ],
  })
  if (missing !== undefined) await findTopic(session.cluster, missing)
}

/** Queries the leaders. Resolves to a function that returns the size of one of the topics. */
async function readSizes(
  { cluster }: CliSession,
  topics: readonly { readonly name: string; readonly partitions: readonly unknown[] }[],
): Promise<(name: string) => LogSize> {
  const partitions = topics.flatMap(({ name, partitions }) =>
    partitions.map((_, partition) => ({ topic: name, partition })),
  )
  const sizes = await new PartitionReader(cluster).sizes(partitions)
  const counts = new Map(topics.map(({ name, partitions }) => [name, partitions.length]))
  return (name) =>
    totalSize(Array.from({ length: counts.get(name)! }, (_, index) => sizes.get(partitionKey(name, index))))
}

function sizeToJson(size: LogSize | undefined) {
  return { size_bytes: size?.local, archived_bytes: size?.archived }
}

function formatSize(bytes: number | null | undefined): string | undefined {
  return bytes === null ? 'unknown' : bytes === undefined ? undefined : formatBytes(bytes)
}

/**
 * Implements `topic describe`: prints details of the given topics, or of all non-internal topics. Continues
 * if a topic does not exist.
 */
async function topicDescribe(
  session: CliSession,
  args: readonly string[],
  options: { regex?: boolean },
): Promise<number> {
  const { io, json, output } = session
  const selected =
    args.length > 0 ? await resolveTopicNames(session, args, options) : await listUserTopics(session.cluster)
  if (selected.length === 0) io.log('no topics')
  return forEachName(session, selected, async (name, index) => {
    const topic = await describeTopic(session.cluster, name)
    const isTiered = topic.configs['remote.storage.enable']?.trim().toLowerCase() === 'true'
    const size = isTiered ? (await readSizes(session, [topic]))(name) : undefined
    const sizeBytes = size && { ...size, archived: size.archived ?? null }
    if (json) await output.json({ ...topicToJson(topic), ...sizeToJson(sizeBytes) })
    else await io.out(`${index > 0 ? '\n' : ''}${formatTopic(session, topic, sizeBytes)}`)
  })
}

function topicToJson(topic: TopicDescription) {
  return {
    name: topic.name,
    id: topic.id,
    internal: topic.internal,
    configs: topic.configs,
    partitions: topic.partitions.map(({ partition, leaderId: leader, start, end, ...rest }) => ({
      partition,
      leader,
      ...toSnakeCase(rest),
      start_offset: start,
      end_offset: end,
    })),
  }
}

function formatTopic({ output }: CliSession, topic: TopicDescription, size: LogSize | undefined): string {
  const configs = Object.entries(topic.configs).map(([name, value]) => `${name}=${value ?? '(hidden)'}`)
  const name = output.bold(topic.name)
  const table = output.formatTable(topic.partitions, [
    { title: 'PARTITION', numeric: true, value: (entry) => entry.partition },
    { title: 'LEADER', numeric: true, value: (entry) => (entry.leaderId < 0 ? 'none' : entry.leaderId) },
    { title: 'START', numeric: true, value: (entry) => entry.start },
    { title: 'END', numeric: true, value: (entry) => entry.end },
    { title: 'REPLICAS', value: (entry) => entry.replicas.join(',') },
    { title: 'IN SYNC', value: (entry) => entry.inSync.join(',') },
  ])
  const configLine =
    configs.length === 0 ? 'configuration: all defaults' : `configuration: ${configs.join(' ')}`
  const sizeLine = size
    ? `size: ${formatSize(size.local)} local, ${formatSize(size.archived)} archived\n`
    : ''
  return `${name}  id ${topic.id}${topic.internal ? '  internal' : ''}\n${configLine}\n${sizeLine}${table}`
}

/** The options of `topic delete`. */
interface TopicDeleteOptions {
  readonly regex?: boolean
  readonly execute?: boolean
}

/**
 * Implements `topic delete`: deletes topics, and continues if one does not exist. With `--regex`, it is a dry
 * run unless `--execute` is passed.
 */
async function topicDelete(
  session: CliSession,
  args: readonly string[],
  options: TopicDeleteOptions,
): Promise<number> {
  const { io, json, output, cluster } = session
  const executed = options.regex !== true || options.execute === true
  const names = await resolveTopicNames(session, args, options)
  const exitCode = await forEachName(session, names, async (name) => {
    if (executed) await deleteTopic(cluster, name)
    if (json) await output.json({ topic: name, deleted: executed })
    else if (executed) io.log(`deleted topic ${name}`)
    else await io.out(`${name}\n`)
  })
  if (!executed)
    output.info(`dry run: pass --execute to delete ${formatCount(names.length, 'topic')} permanently`)
  return exitCode
}

/** Registers the `topic` command and its subcommands. */
export function addTopicCommands(program: CliCommand): void {
  const topic = program.command('topic').description('manage topics')
  addTopicCreateCommand(topic)
  topic
    .command('list')
    .argument('[name...]', 'topics to list (default: all)')
    .alias('ls')
    .description('list topics')
    .option('-i, --internal', 'include internal topics')
    .option('--sizes', 'show the size of one replica on disk, and of the archived records')
    .option('-r, --regex', REGEX_HELP)
    .kafkaAction(topicList)
    .examples('millrace topic list --internal', "millrace topic list --regex 'orders-.*'")
  topic
    .command('describe')
    .argument('[name...]', 'topic names')
    .description('show partitions, leaders, offsets and config overrides (default: all topics)')
    .option('-r, --regex', REGEX_HELP)
    .kafkaAction(topicDescribe)
    .details('START is the first offset in the partition. END is the offset that the next record will get.')
    .examples('millrace topic describe orders')
  addTopicChangeCommands(topic)
  topic
    .command('delete')
    .argument('<name...>', 'topic names')
    .description('permanently delete topics and their records')
    .option('-r, --regex', `${REGEX_HELP}; dry run without --execute`)
    .option('--execute', 'with --regex, delete the matching topics')
    .kafkaAction(topicDelete)
    .examples('millrace topic delete orders', "millrace topic delete --regex 'test-.*' --execute")
}

function addTopicCreateCommand(topic: CliCommand): void {
  topic
    .command('create')
    .argument('<name...>', 'topic names')
    .description('create topics')
    .option(
      '-p, --partitions <count>',
      "number of partitions (default: the broker's num.partitions)",
      parseCount,
    )
    .option(
      '-r, --replication-factor <count>',
      "replicas per partition (default: the broker's default.replication.factor)",
      parseCount,
    )
    .option('-c, --config <name=value>', 'set a topic config; repeatable', collectKeyValues)
    .option(
      '--delay',
      'also create the delay topic delay.NAME, which delivers its records to NAME when they are due',
    )
    .option(
      '--if-not-exists',
      'succeed without changes if the topic already exists, unless it differs from the options',
    )
    .option('-d, --dry-run', 'validate the request without creating topics')
    .kafkaAction(topicCreate)
    .details(
      'Writes need a majority of the replicas. With 3 replicas, one broker can be down. With 2 ' +
        'replicas, both must be up.',
    )
    .examples(
      'millrace topic create orders --partitions 6 --config cleanup.policy=compact',
      'millrace topic create orders payments -p 6 --if-not-exists',
      'millrace topic create orders --delay',
    )
}
