import type { Command } from 'commander'
import { isKafkaError } from '../../src/client/client-error.ts'
import type { TopicMetadata } from '../../src/client/metadata-cache.ts'
import {
  createTopic,
  deleteTopic,
  describeTopic,
  findTopic,
  listTopics,
  type TopicDescription,
} from '../../src/client/topic-admin.ts'
import type { TopicSpecification } from '../../src/client/topic-specification.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { forEachName, namedTopics, REGEX_HELP } from '../named.ts'
import { collectPair, parseCount } from '../parse.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'
import { topicChangeCommands } from './topic-change.ts'

/** The options of `topic create`. */
interface TopicCreateOptions {
  readonly partitions?: number
  readonly replicationFactor?: number
  readonly config?: Readonly<Record<string, string>>
  readonly delay?: boolean
  readonly ifNotExists?: boolean
  readonly dryRun?: boolean
}

/** `topic create`: topics of one shape. Goes on past one that cannot be created. */
async function topicCreate(
  session: Session,
  names: readonly string[],
  options: TopicCreateOptions,
): Promise<number> {
  const { partitions, replicationFactor, config } = options
  return forEachName(session, names, async (name) => {
    const replicas = replicationFactor === undefined ? {} : { replicationFactor }
    const asked = { name, configs: config ?? {}, ...replicas }
    const shape = partitions === undefined ? asked : { ...asked, partitions }
    if (options.delay !== true) {
      await createOne(session, shape, options)
      return
    }
    const made = await createOne(session, shape, options).catch((error) => {
      if (isKafkaError(error, 'TOPIC_ALREADY_EXISTS'))
        session.io.note(
          `pass --if-not-exists to keep the existing topic ${name} and create only ${name}.delay, the topic that holds its delayed records`,
        )
      throw error
    })
    const room = { name: `${name}.delay`, configs: { 'delayed.target': name }, ...replicas }
    // As many partitions: a record comes to the one of the same number.
    await createRoom(session, made < 0 ? room : { ...room, partitions: made }, name, options)
  })
}

/** Creates a waiting room. One that is there already has to deliver to the same topic, with `ifNotExists` too. */
async function createRoom(
  session: Session,
  room: TopicSpecification,
  target: string,
  options: TopicCreateOptions,
): Promise<void> {
  try {
    await createOne(session, room, { ...options, ifNotExists: false })
  } catch (error) {
    if (!isKafkaError(error, 'TOPIC_ALREADY_EXISTS')) throw error
    const { configs } = await describeTopic(session.cluster, room.name)
    if (configs['delayed.target'] !== target) {
      const change = `millrace config set topic ${room.name} delayed.target=${target}`
      session.io.note(
        `topic ${room.name} exists but is not a delay topic for ${target}: to make it one, run '${change}'. Its records are then delivered to ${target} when they are due`,
      )
      throw error
    }
    await createOne(session, room, options)
  }
}

/** Resolves to the number of its partitions; −1: the broker does not say. */
async function createOne(
  { io, json, cluster }: Session,
  specification: TopicSpecification,
  { ifNotExists, dryRun }: TopicCreateOptions,
): Promise<number> {
  const { name } = specification
  const validateOnly = dryRun === true
  try {
    const created = await createTopic(cluster, specification, { validateOnly })
    const { partitions, replicationFactor } = created
    if (json)
      await io.out(
        `${JSON.stringify({ topic: name, partitions, replicationFactor, created: !validateOnly })}\n`,
      )
    else {
      const done = validateOnly ? 'would create' : 'created'
      io.note(`${done} topic ${name}${shapeOf(partitions, replicationFactor)}`)
      if (replicationFactor === 2 && created.needsMajority)
        io.note(
          'note: writes need a majority of replicas, so with 2 replicas both must be up; use 3 to tolerate a broker failure',
        )
    }
    return partitions
  } catch (error) {
    if (ifNotExists !== true || !isKafkaError(error, 'TOPIC_ALREADY_EXISTS')) throw error
    const { partitions } = await findTopic(cluster, name)
    const replicationFactor = partitions[0]?.replicas.length ?? 0
    if (json)
      await io.out(
        `${JSON.stringify({ topic: name, partitions: partitions.length, replicationFactor, created: false })}\n`,
      )
    else io.note(`topic ${name} already exists${shapeOf(partitions.length, replicationFactor)}`)
    return partitions.length
  }
}

function shapeOf(partitions: number, replicationFactor: number): string {
  if (partitions < 0) return ''
  return `: ${count(partitions, 'partition')}, replication factor ${replicationFactor}`
}

function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? '' : 's'}`
}

/** The options of `topic list`. */
interface TopicListOptions {
  readonly internal?: boolean
  readonly regex?: boolean
}

/** `topic list`: names, partitions and replicas; of all, or of those named. */
async function topicList(
  session: Session,
  words: readonly string[],
  options: TopicListOptions,
): Promise<number> {
  const { io } = session
  const all = await listTopics(session.cluster)
  const wanted =
    words.length === 0
      ? all.filter(({ internal }) => options.internal === true || !internal).map(({ name }) => name)
      : await namedTopics(session, words, options)
  const topics = all.filter(({ name }) => wanted.includes(name))
  const missing = wanted.find((word) => !all.some(({ name }) => name === word))
  if (session.json) {
    for (const { name, partitions, internal } of topics)
      await io.out(
        `${JSON.stringify({ topic: name, partitions: partitions.length, replicationFactor: partitions[0]?.replicas.length ?? 0, internal })}\n`,
      )
  } else if (topics.length > 0) await io.out(topicTable(io, topics))
  else if (missing === undefined) io.note('no topics')
  if (missing !== undefined) await findTopic(session.cluster, missing)
  return EXIT_OK
}

function topicTable({ columns, colourOut }: Io, topics: readonly TopicMetadata[]): string {
  const rows = topics.map(({ name, partitions }) => [
    name,
    partitions.length,
    partitions[0]?.replicas.length ?? 0,
  ])
  const heading = [
    { title: 'TOPIC', name: true },
    { title: 'PARTITIONS', numeric: true },
    { title: 'REPLICAS', numeric: true },
  ]
  return renderTable(heading, rows, { columns, colour: colourOut })
}

/** `topic describe`: the named topics, or all that are not internal. Goes on past one that is not there. */
async function topicDescribe(
  session: Session,
  words: readonly string[],
  options: { regex?: boolean },
): Promise<number> {
  const wanted = words.length > 0 ? await namedTopics(session, words, options) : await ownTopics(session)
  if (wanted.length === 0) session.io.note('no topics')
  return forEachName(session, wanted, async (name, index) => {
    const topic = await describeTopic(session.cluster, name)
    if (session.json) await session.io.out(`${JSON.stringify(jsonTopic(topic))}\n`)
    else await session.io.out(`${index > 0 ? '\n' : ''}${topicText(session, topic)}`)
  })
}

async function ownTopics(session: Session): Promise<string[]> {
  return (await listTopics(session.cluster)).filter(({ internal }) => !internal).map(({ name }) => name)
}

function jsonTopic(topic: TopicDescription): object {
  return {
    topic: topic.name,
    id: topic.id,
    internal: topic.internal,
    configs: topic.configs,
    partitions: topic.partitions.map(
      ({ partition, leaderId, leaderEpoch, replicas, inSync, start, end }) => ({
        partition,
        leader: leaderId,
        leaderEpoch,
        replicas,
        inSync,
        start,
        end,
      }),
    ),
  }
}

function topicText(session: Session, topic: TopicDescription): string {
  const { io } = session
  const configs = Object.entries(topic.configs).map(([name, value]) => `${name}=${value ?? '(hidden)'}`)
  const name = io.colourOut ? `\x1b[1m${topic.name}\x1b[22m` : topic.name
  const table = renderTable(
    [
      { title: 'PARTITION', numeric: true },
      { title: 'LEADER', numeric: true },
      { title: 'START', numeric: true },
      { title: 'END', numeric: true },
      { title: 'REPLICAS' },
      { title: 'IN SYNC' },
    ],
    topic.partitions.map(({ partition, leaderId, replicas, inSync, start, end }) => [
      partition,
      leaderId < 0 ? 'none' : leaderId,
      start ?? '-',
      end ?? '-',
      replicas.join(','),
      inSync.join(','),
    ]),
    { columns: io.columns, colour: io.colourOut },
  )
  const own = configs.length === 0 ? 'configuration: all defaults' : `configuration: ${configs.join(' ')}`
  return `${name}  id ${topic.id}${topic.internal ? '  internal' : ''}\n${own}\n${table}`
}

/** The options of `topic delete`. */
interface TopicDeleteOptions {
  readonly regex?: boolean
  readonly execute?: boolean
}

/** `topic delete`: the named topics; those that an expression matches only with `execute`. Goes on past one that is not there. */
async function topicDelete(
  session: Session,
  words: readonly string[],
  options: TopicDeleteOptions,
): Promise<number> {
  const { io, json, cluster } = session
  const executed = options.regex !== true || options.execute === true
  const names = await namedTopics(session, words, options)
  const exitCode = await forEachName(session, names, async (name) => {
    if (executed) await deleteTopic(cluster, name)
    if (json) await io.out(`${JSON.stringify({ topic: name, deleted: executed })}\n`)
    else if (executed) io.note(`deleted topic ${name}`)
    else await io.out(`${name}\n`)
  })
  if (!executed && !json)
    io.note(`dry run: pass --execute to delete ${count(names.length, 'topic')} permanently`)
  return exitCode
}

/** The `topic` group of commands. */
export function topicCommands(program: Command, wiring: Wiring): void {
  const topic = program.command('topic').description('manage topics')
  topicCreateCommand(topic, wiring)
  const list = topic
    .command('list')
    .argument('[name...]', 'topics to list (default: all)')
    .alias('ls')
    .description('list topics')
    .option('-i, --internal', 'include internal topics')
    .option('-r, --regex', REGEX_HELP)
    .action((words: string[], options: TopicListOptions) =>
      wiring.client(list, (session) => topicList(session, words, options)),
    )
  wiring.example(list, 'millrace topic list --internal', "millrace topic list --regex 'orders-.*'")
  const describe = topic
    .command('describe')
    .argument('[name...]', 'topic names')
    .description('show partitions, leaders, offsets and config overrides (default: all topics)')
    .option('-r, --regex', REGEX_HELP)
    .action((words: string[], options: { regex?: boolean }) =>
      wiring.client(describe, (session) => topicDescribe(session, words, options)),
    )
  wiring.details(
    describe,
    'START is the first offset in the partition. END is the offset that the next record will get.',
  )
  wiring.example(describe, 'millrace topic describe orders')
  topicChangeCommands(topic, wiring)
  const remove = topic
    .command('delete')
    .argument('<name...>', 'topic names')
    .description('permanently delete topics and their records')
    .option('-r, --regex', `${REGEX_HELP}; dry run without --execute`)
    .option('--execute', 'with --regex, delete the matching topics')
    .action((words: string[], options: TopicDeleteOptions) =>
      wiring.client(remove, (session) => topicDelete(session, words, options)),
    )
  wiring.example(remove, 'millrace topic delete orders', "millrace topic delete --regex 'test-.*' --execute")
}

function topicCreateCommand(topic: Command, wiring: Wiring): void {
  const create = topic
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
    .option('-c, --config <name=value>', 'set a topic config; repeatable', collectPair)
    .option(
      '--delay',
      'also create the delay topic NAME.delay, which delivers its records to NAME when they are due',
    )
    .option('--if-not-exists', 'succeed without changes if the topic already exists')
    .option('-d, --dry-run', 'validate the request without creating topics')
    .action((names: string[], options: TopicCreateOptions) =>
      wiring.client(create, (session) => topicCreate(session, names, options)),
    )
  wiring.details(
    create,
    'Writes need a majority of the replicas. With 3 replicas, one broker can be down. With 2 ' +
      'replicas, both must be up.',
  )
  wiring.example(
    create,
    'millrace topic create orders --partitions 6 --config cleanup.policy=compact',
    'millrace topic create orders payments -p 6 --if-not-exists',
    'millrace topic create orders --delay',
  )
}
