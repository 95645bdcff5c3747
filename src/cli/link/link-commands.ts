import { Option } from 'commander'
import type {
  Link,
  LinkProblem,
  LinkPromotion,
  MirrorTopic,
} from '../../../sdk/javascript/src/generated/paths.ts'
import { sumBy } from '../../base/collections.ts'
import { splitList } from '../../base/options.ts'
import { sleep } from '../../base/timing.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { hasHttpStatus, isTemporary } from '../common/http/broker-http-error.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { formatBytes, formatCount } from '../common/io/format-quantities.ts'
import { type Column, formatFields } from '../common/io/output.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { escapeControlChars } from '../common/io/table.ts'
import { parseBytes, parseDurationMs, parseNonNegative } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'
import { definitionOf, type LinkOptions, withLinkOptions } from './link-options.ts'

const RETRY_MS = 500
/** How long `link verify` waits for a partition or a cluster that is unavailable. */
const OBSTACLE_MS_MAX = 30_000
/** The interval between two lines of progress if stderr is not a terminal. */
const PROGRESS_MS = 3_000
const TOPICS_HELP = 'only these mirror topics, by local name (default: the whole link)'
const OPERATION_NAMES = { promote: 'promotion', failover: 'failover' } as const

interface PromoteOptions {
  readonly topics?: readonly string[]
  readonly timeout: number
  readonly quietPeriod?: number
  readonly dryRun?: boolean
  readonly grantWrites?: boolean
}

interface RepairOptions {
  readonly topics?: string[]
  readonly partitions?: number[]
  readonly acceptGap?: boolean
  readonly copyAgain?: boolean
  readonly erasedAtSource?: boolean
}

const pathOf = (name: string) => ({ params: { path: { name } } })

const LAG_COLUMNS: readonly Column<Pick<Link, 'lag_records' | 'lag_seconds'> & { readonly state: string }>[] =
  [
    { title: 'STATE', value: ({ state }) => state },
    { title: 'LAG', numeric: true, value: (item) => item.lag_records ?? 'unknown' },
    {
      title: 'LAG-SECONDS',
      numeric: true,
      value: (item) => (item.lag_seconds === null ? 'unknown' : Math.ceil(item.lag_seconds)),
    },
  ]

/** Rounds up, so that the figure is never too low. */
function formatLoss(seconds: number | null): string {
  return seconds === null ? 'an unknown amount of records' : `up to ${Math.ceil(seconds)} s of records`
}

function formatProblem({ severity, type, name, message }: LinkProblem): string {
  return escapeControlChars(`${severity}: ${type === 'link' ? '' : `${type} ${name}: `}${message}`)
}

function formatMirrorTopics({ output }: HttpContext, topics: readonly MirrorTopic[]): string {
  return output.formatTable<MirrorTopic>(topics, [
    { title: 'TOPIC', name: true, value: ({ name }) => name },
    { title: 'PARTITIONS', numeric: true, value: ({ partitions }) => partitions.length },
    ...LAG_COLUMNS,
    {
      title: 'SUSPECT',
      numeric: true,
      value: ({ partitions }) => partitions.filter((one) => !one.is_verified).length,
    },
    {
      title: 'SKIPPED',
      numeric: true,
      value: ({ partitions }) => sumBy(partitions, (one) => one.skipped_records),
    },
  ])
}

async function linkCheck({ io, output, http }: HttpContext, options: LinkOptions): Promise<void> {
  const { data } = await http.POST('/v1/links/{name}/check', {
    ...pathOf('unnamed'),
    body: definitionOf(io, options),
  })
  const table = output.formatTable(data.topics, [
    { title: 'TOPIC', name: true, value: ({ name }) => name },
    { title: 'ACTION', value: ({ action }) => action },
    { title: 'PARTITIONS', numeric: true, value: ({ partitions }) => partitions },
    {
      title: 'SIZE',
      numeric: true,
      value: ({ size_bytes: bytes }) => (bytes === null ? null : formatBytes(bytes)),
    },
  ])
  await output.data(
    data,
    [`${table}groups: ${data.groups.join(', ') || 'none'}`, ...data.problems.map(formatProblem)].join('\n'),
  )
  const errorCount = data.problems.filter(({ severity }) => severity === 'error').length
  if (errorCount > 0) throw new CliError(`the check found ${formatCount(errorCount, 'error')}`)
  output.info('the link can be created')
}

async function linkSave(
  { io, output, http }: HttpContext,
  name: string,
  options: LinkOptions,
  stored?: Link,
): Promise<void> {
  const params = { path: { name }, query: { create_only: stored === undefined } }
  const { data } = await http.PUT('/v1/links/{name}', { params, body: definitionOf(io, options, stored) })
  for (const problem of data.problems) output.info(formatProblem(problem))
  await output.status(data, `${stored === undefined ? 'created' : 'updated'} link ${name}`)
}

async function linkList({ output, http }: HttpContext): Promise<void> {
  await output.list((await http.GET('/v1/links')).data.links, {
    empty: 'there are no links',
    columns: [
      { title: 'NAME', name: true, value: ({ name }) => name },
      { title: 'SOURCE', value: ({ bootstrap }) => bootstrap.join(',') },
      { title: 'TOPICS', numeric: true, value: (link) => link.topic_count },
      ...LAG_COLUMNS,
    ],
  })
}

async function linkDescribe(
  context: HttpContext,
  name: string,
  options: { partitions?: boolean },
): Promise<void> {
  const { output, http } = context
  const { data } = await http.GET('/v1/links/{name}', pathOf(name))
  const topics = data.mirror_topics ?? []
  const partitions = topics.flatMap((topic) =>
    topic.partitions.map((partition) => ({ topic: topic.name, ...partition })),
  )
  const fields = {
    source: `${data.bootstrap.join(',')} (cluster ${data.source_cluster_id})`,
    topics: data.topics.join(','),
    exclude: data.exclude_topics.join(','),
    prefix: data.prefix,
    groups: data.groups.join(','),
    'exclude groups': data.exclude_groups.join(','),
    acls: data.copy_acls && 'copied',
    throttle: data.bytes_per_second_max && `${formatBytes(data.bytes_per_second_max)}/s`,
    owner: data.owner,
    synced: data.sync_age_seconds !== null && `${data.sync_age_seconds.toFixed(0)}s ago`,
  }
  const table = options.partitions
    ? output.formatTable<(typeof partitions)[number]>(partitions, [
        { title: 'TOPIC', name: true, value: ({ topic }) => topic },
        { title: 'PARTITION', numeric: true, value: ({ partition }) => partition },
        { title: 'END', numeric: true, value: (row) => row.end_offset },
        { title: 'SOURCE-END', numeric: true, value: (row) => row.source_end_offset },
        ...LAG_COLUMNS,
        { title: 'SUSPECT', value: (row) => (row.is_verified ? 'no' : 'yes') },
        { title: 'SKIPPED', numeric: true, value: (row) => row.skipped_records },
      ])
    : formatMirrorTopics(context, topics)
  const lines = [
    formatFields(
      `link ${name}: ${data.state}`,
      Object.fromEntries(Object.entries(fields).filter(([, value]) => value)),
    ),
    ...(topics.length > 0 ? [table.trimEnd()] : []),
    ...(data.topics.length > 0 && data.state !== 'promoted'
      ? [`a failover now loses ${formatLoss(data.lag_seconds)}`]
      : []),
    ...(data.services_status ?? []).map(({ service, name, sync_age_seconds: age, error }) => {
      const synced = age === null ? 'last sync unknown' : `synced ${age.toFixed(1)}s ago`
      return escapeControlChars(`${service} ${name}: ${synced}${error === null ? '' : `; error: ${error}`}`)
    }),
    ...partitions.flatMap(({ topic, partition, error }) =>
      error === null ? [] : escapeControlChars(`error: ${topic} [${partition}]: ${error}`),
    ),
    ...data.problems.map(formatProblem),
  ]
  await output.data(data, lines.join('\n'))
}

/** Lists the rules that an attempt has granted and, after the last attempt, those that are still pending. */
function reportWriteRules({ output }: HttpContext, { write_rules, is_complete }: LinkPromotion): void {
  const rules = write_rules.filter(({ is_granted }) => is_granted || is_complete)
  for (const { topic, principal, host, is_granted } of rules) {
    const rule = `write on topic ${topic} for ${principal}${host === '*' ? '' : ` from ${host}`}`
    output.info(escapeControlChars(`${is_granted ? 'granted' : 'pending'}: ${rule}`))
  }
  if (rules.some(({ is_granted }) => !is_granted))
    output.info(
      'warning: pending rules allow no writes: to grant them, promote or fail over with --grant-writes, now or later',
    )
}

/** Prints the warnings of a promotion or failover, and returns them. */
function reportWarnings({ output }: HttpContext, { problems }: LinkPromotion): LinkProblem[] {
  const warnings = problems.filter(({ severity }) => severity === 'warning')
  for (const problem of warnings) output.info(formatProblem(problem))
  return warnings
}

function formatWritable({ topics }: PromoteOptions): string {
  return `${topics?.join(', ') ?? 'all its topics'} can be written`
}

async function linkPromote(context: HttpContext, name: string, options: PromoteOptions): Promise<void> {
  const { output } = context
  const { first, last } = await repeatUntilComplete(context, 'promote', name, options)
  const problems = reportWarnings(context, last)
  // An earlier failover has the same result as a promotion, but without its guarantees.
  if (first.topics.length === 0)
    output.info(`link ${name} had no mirror topics left, so this command has checked nothing`)
  await output.status(
    { ...last, topics: first.topics, problems },
    options.dryRun
      ? `link ${name} can be promoted when the clients of its source have stopped; fence a Millrace source first`
      : `promoted link ${name}: ${formatWritable(options)}`,
  )
}

async function linkFailover(context: HttpContext, name: string, options: PromoteOptions): Promise<void> {
  const { output } = context
  const { first, last } = await repeatUntilComplete(context, 'failover', name, options)
  // Only the first response of a failover has the state from before it.
  const { topics, lag_seconds } = first
  const problems = reportWarnings(context, first)
  if (topics.length > 0)
    output.info(`${formatMirrorTopics(context, topics)}the failover lost ${formatLoss(lag_seconds)}`)
  await output.status(
    { ...last, topics, lag_seconds, problems },
    `failed over link ${name}: ${formatWritable(options)}`,
  )
}

/**
 * Completes a promotion or failover, and resolves to its first and last response. Each request is one attempt, and is
 * safe to repeat.
 * @throws CliError if the attempt after the timeout is incomplete
 */
async function repeatUntilComplete(
  context: HttpContext,
  action: 'promote' | 'failover',
  name: string,
  { topics, timeout, quietPeriod, dryRun, grantWrites }: PromoteOptions,
): Promise<{ first: LinkPromotion; last: LinkPromotion }> {
  const { io, output, http } = context
  const deadlineMs = io.environment.monotonicMs() + timeout
  const operation = dryRun ? 'dry run' : OPERATION_NAMES[action]
  const body = {
    ...(topics && { topics }),
    ...(quietPeriod !== undefined && { quiet_ms: quietPeriod }),
    ...(dryRun && { dry_run: true }),
    ...(grantWrites && { grant_writes: true }),
  }
  let first: LinkPromotion | undefined
  for (let shown = ''; ; await sleep(io.environment, RETRY_MS)) {
    const isLast = io.environment.monotonicMs() >= deadlineMs
    const response = await http
      .POST(`/v1/links/{name}/${action}`, { ...pathOf(name), body })
      .catch((error: unknown) => {
        // Before the first response, most failures mean a wrong address.
        if (isLast || !(first === undefined ? hasHttpStatus(error, 503) : isTemporary(error))) throw error
      })
    if (response === undefined) continue
    const { data } = response
    first ??= data
    reportWriteRules(context, data)
    if (data.is_complete) return { first, last: data }
    const errors = data.problems.filter(({ severity }) => severity === 'error').map(formatProblem)
    if (isLast)
      throw new CliError(
        `the ${operation} of link ${name} did not complete within ${formatDuration(timeout)}:\n${errors.slice(0, 10).join('\n')}`,
      )
    // Offsets change with every attempt.
    const reason = errors[0]!.replace(/\d+/g, '')
    if (reason !== shown) output.info(errors[0]!.replace('error', 'waiting'))
    shown = reason
  }
}

/** The leaders compare the records in the background, so each request only reports their progress. */
async function linkVerify(
  { io, output, http }: HttpContext,
  name: string,
  { topics, throttle }: { topics?: string[]; throttle?: number },
): Promise<void> {
  const { environment } = io
  const startMs = environment.monotonicMs()
  const bar = new ProgressBar(io, 'comparing')
  let total: number | null = null
  let doneCount = 0
  let shownMs = startMs
  for (let healthyMs = startMs; ; await sleep(environment, RETRY_MS)) {
    const nowMs = environment.monotonicMs()
    const isLast = nowMs - healthyMs > OBSTACLE_MS_MAX
    const body = {
      max_age_ms: Math.floor(nowMs - startMs),
      ...(topics && { topics }),
      ...(throttle && { bytes_per_second_max: throttle }),
    }
    const response = await http
      .POST('/v1/links/{name}/verify', { ...pathOf(name), body })
      .catch((error: unknown) => {
        if (isLast || total === null || !isTemporary(error)) throw error
      })
      .finally(() => bar.clear())
    if (response === undefined) continue
    const { data } = response
    const errorCount = data.problems.filter(({ severity }) => severity === 'error').length
    if (data.is_complete || (isLast && errorCount > 0)) {
      for (const problem of data.problems) output.info(formatProblem(problem))
      if (errorCount > 0)
        throw new CliError(`link ${name} was not verified: found ${formatCount(errorCount, 'error')}`)
      const counts = `${formatCount(data.partition_count, 'partition')} and ${formatCount(data.group_count, 'group')}`
      return output.status(data, `verified link ${name}: compared ${counts} with the source`)
    }
    if (errorCount === 0) healthyMs = environment.monotonicMs()
    total = Math.max(total ?? 0, data.offsets_left)
    const left = `${formatCount(data.offsets_left, 'offset')} left`
    // A compacted partition can need another pass, which must not move the bar back.
    doneCount = Math.max(doneCount, total - data.offsets_left)
    bar.update(doneCount, total, left)
    if (io.stderrColumns !== null || nowMs - shownMs < PROGRESS_MS) continue
    output.info(`comparing: ${left}`)
    shownMs = nowMs
  }
}

async function linkRepair(
  { output, http }: HttpContext,
  name: string,
  options: RepairOptions,
): Promise<void> {
  const { topics, partitions, acceptGap = false, copyAgain = false, erasedAtSource = false } = options
  if (acceptGap === copyAgain) throw usageError('specify either --copy-again or --accept-gap')
  if (topics === undefined && (partitions || erasedAtSource))
    throw usageError('--partitions and --erased-at-source need --topics')
  const { data } = await http.POST('/v1/links/{name}/repair', {
    ...pathOf(name),
    body: {
      action: copyAgain ? 'copy_again' : 'accept_gap',
      ...(topics && { topics }),
      ...(partitions && { partitions }),
      is_erased_at_source: erasedAtSource,
    },
  })
  const changed = data.partitions.map(({ topic, partition }) => `${topic} [${partition}]`).join(', ')
  if (changed === '' && !erasedAtSource)
    throw new CliError(
      `nothing was changed: no selected partition ${copyAgain ? 'has stopped' : 'has a gap that can be accepted'}; see 'millrace link describe ${name}'`,
    )
  if (copyAgain && changed !== '')
    output.info(
      "warning: this cluster's webhooks, consumer groups and share groups keep their offsets. If the source has replaced records, they skip the new ones: delete all webhooks of the topic, then add them again, and run 'millrace group reset-offsets'",
    )
  await output.status(
    data,
    copyAgain ? `copying ${changed || topics} again` : `accepted the gap in ${changed}`,
  )
}

function withSwitchOptions(command: CliCommand): CliCommand {
  return command
    .option('--topics <topic,...>', TOPICS_HELP, splitList)
    .option('--grant-writes', 'grant the write ACLs that the link has copied; also works after the switch')
    .addOption(
      new Option('--timeout <duration>', 'maximum time to wait')
        .argParser(parseDurationMs)
        .default(120_000, '2m'),
    )
}

/** Registers the `link` command and its subcommands. */
export function addLinkCommands(program: CliCommand): void {
  const group = program
    .command('link')
    .description('mirror topics from another cluster, migrate and fail over')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  withLinkOptions(command('check'))
    .description('show what a link would and would not copy')
    .httpAction(linkCheck)
    .details('Changes nothing. Exits with code 1 if `link create` would fail.')
    .examples("millrace link check --from kafka.example:9092 --topics '*'")
  withLinkOptions(command('create <name>').alias('add'))
    .description('verify a source and start to mirror it')
    .httpAction((context, name: string, options: LinkOptions) => linkSave(context, name, options))
    .examples("millrace link create kafka --from kafka.example:9092 --topics '*'")
  withLinkOptions(command('alter <name>').alias('update'))
    .description('change the settings or credentials of a link')
    .httpAction(async (context, name: string, options: LinkOptions) =>
      linkSave(context, name, options, (await context.http.GET('/v1/links/{name}', pathOf(name))).data),
    )
    .details('Settings without an option stay. If you change an address, pass --source-config again.')
    .examples('millrace link alter kafka --throttle 20MB')
  command('list')
    .alias('ls')
    .description('list links with their state and lag')
    .httpAction(linkList)
    .examples('millrace link list')
  command('describe <name>')
    .alias('show')
    .description('show the settings, lag and problems of a link')
    .option('--partitions', 'list every partition')
    .httpAction(linkDescribe)
    .examples('millrace link describe kafka --partitions')
  command('verify <name>')
    .description('compare the records and group offsets with the source, by reading both clusters')
    .option('--topics <topic,...>', TOPICS_HELP, splitList)
    .option('--throttle <rate>', 'maximum read rate of each broker, such as 20MB', parseBytes)
    .httpAction(linkVerify)
    .details(
      'Exits with code 1 if it finds a difference, or cannot compare everything. After a promotion, that includes records and consumers that were left behind at the source. If you interrupt it, the brokers finish their comparisons.',
    )
    .examples('millrace link verify kafka --throttle 20MB')
  addStateCommands(command)
}

function addStateCommands(command: (usage: string) => CliCommand): void {
  for (const action of ['pause', 'resume'] as const)
    command(`${action} <name>`)
      .description(action === 'pause' ? 'stop copying; the mirror topics stay read-only' : 'continue to copy')
      .httpAction(async ({ output, http }, name: string) =>
        output.status(
          (await http.POST(`/v1/links/{name}/${action}`, pathOf(name))).data,
          `${action}d link ${name}`,
        ),
      )
      .examples(`millrace link ${action} kafka`)
  withSwitchOptions(command('promote <name>'))
    .description('switch as planned: wait until the mirror topics equal the source, then make them writable')
    .option('--dry-run', "only check, while the source's clients keep running")
    .option(
      '--quiet-period <duration>',
      'minimum idle time of the source, at most 15s; 0s also skips the wait for slow clients (default: 2s)',
      parseDurationMs,
    )
    .httpAction(linkPromote)
    .details(
      'Stop the producers and consumers of the source first. If the command is interrupted, run it again.',
    )
    .examples('millrace link promote kafka')
  withSwitchOptions(command('failover <name>'))
    .description('switch in a disaster: make the mirror topics writable now, without the source')
    .httpAction(linkFailover)
    .details(
      'Records that were not mirrored are lost, and open transactions are aborted. You cannot undo this.',
    )
    .examples('millrace link failover kafka')
  command('repair <name>')
    .description('copy stopped partitions again, or accept their gaps')
    .option('--topics <topic,...>', TOPICS_HELP, splitList)
    .option('--partitions <number,...>', 'these partitions, even if they have not stopped', (text) =>
      splitList(text).map(parseNonNegative),
    )
    .option('--copy-again', 'discard the records of the partitions, and copy them from the source')
    .option('--accept-gap', 'continue without the records that the source has deleted')
    .option(
      '--erased-at-source',
      "confirm that the source has applied this cluster's expired erasure requests",
    )
    .httpAction(linkRepair)
    .examples(
      'millrace link repair kafka --topics orders --partitions 3 --copy-again',
      'millrace link repair kafka --accept-gap',
    )
  command('delete <name>')
    .alias('remove')
    .description('delete a link that has no mirror topics left')
    .httpAction(async ({ output, http }, name: string) =>
      output.status((await http.DELETE('/v1/links/{name}', pathOf(name))).data, `deleted link ${name}`),
    )
    .examples('millrace link delete kafka')
}
