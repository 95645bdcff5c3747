import type { ErasureStatus, ErasureSummary } from '../../../sdk/javascript/src/generated/paths.ts'
import { sumBy } from '../../base/collections.ts'
import { nonBlankLines } from '../../base/text.ts'
import { sleep } from '../../base/timing.ts'
import { ERASURE_KEYS_MAX } from '../../model/broker/erasure.ts'
import { ErasureCount, formatErasureCounts, trimKey } from '../../model/broker/erasure-count.ts'
import { KEY_ENCODINGS, type KeyEncoding } from '../../model/formats/key-encoding.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { countOption, fetchPages } from '../common/http/fetch-pages.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { readTextFile } from '../common/io/read-file.ts'
import { splitLines } from '../common/io/split-lines.ts'
import { collectStrings } from '../common/option-parsers.ts'
import { formatTimestamp } from '../common/time-arguments.ts'

const POLL_INTERVAL_MS = 500

interface EraseOptions {
  readonly key?: readonly string[]
  readonly keysFile?: string
  readonly keyEncoding: KeyEncoding
  readonly topics?: readonly string[]
  readonly services?: boolean
  readonly dryRun?: boolean
  readonly yes?: boolean
  readonly wait?: boolean
  readonly allowEmpty?: boolean
  readonly idempotencyKey?: string
}

type Selection = ReturnType<typeof readSelection>

async function erase(context: HttpContext, options: EraseOptions): Promise<void> {
  const { io, output, http } = context
  const { services = false, dryRun = false, yes = false, allowEmpty = false, idempotencyKey } = options
  if (services && (options.key ?? options.keysFile ?? options.topics ?? options.dryRun))
    throw usageError('--services cannot be combined with keys, --topics or --dry-run')
  const selection = services ? null : readSelection(options)
  if (selection !== null && dryRun) return showDryRun(context, selection)
  if (!yes && !io.isInteractive)
    throw usageError(
      `an erasure cannot be undone: ${services ? '' : 'check it with --dry-run, and '}confirm it with --yes`,
    )
  const found = selection && (await checkSelection(context, selection, options))
  const subject = describeKeys(selection?.keys.length ?? null)
  if (!yes) await confirm(context, subject)
  const { data } = await http.POST('/v1/erasures', {
    body: { ...(selection ?? { services }), confirm: true },
    params: { header: idempotencyKey === undefined ? {} : { 'Idempotency-Key': idempotencyKey } },
  })
  output.info(`started to erase ${subject}; follow it with 'millrace erase describe ${data.id}'`)
  for (const line of formatCounts(data)) output.info(line)
  await (options.wait ? showStatus(context, data.id, options) : output.data(data, data.id))
  if (yes && found?.isMisread)
    throw new CliError('records with similar keys stay: correct the keys above, and erase them too')
  if (!allowEmpty && (data.record_count ?? found?.recordCount) === 0)
    throw new CliError(
      `no record matched${data.is_count_exact ? '' : ' among those that could be read'}: check the keys and topics, or pass --allow-empty; the request still applies to the archive, backups and mirrors`,
    )
}

/** Prints what a request would cover. Resolves to null if nothing depends on a dry run. @throws CliError for doubtful keys */
async function checkSelection(context: HttpContext, selection: Selection, { yes, allowEmpty }: EraseOptions) {
  const { io, http } = context
  const { data } = await http.POST('/v1/erasures/preview', { body: { topics: selection.topics } })
  io.log(`covers ${formatCount(data.topics.length, 'topic')}: ${data.topics.join(', ')}`)
  warnOfDenied(context, data.denied_topics)
  // A topic that is created during the prompt was not confirmed.
  if (!yes) selection.topics = data.topics
  if (yes && allowEmpty && selection.keys.every((key) => trimKey(key) === key)) return null
  const count = await countMatches(context, selection)
  const { warnings, isMisread, isDoubtful } = count.checkKeys(selection.keys)
  for (const warning of warnings) io.log(warning)
  if (!yes) io.log(`would erase ${describeCount(count, selection)}`)
  if (yes && !allowEmpty && isDoubtful)
    throw new CliError(
      'nothing was erased, because keys must match exactly: correct the keys above, or pass --allow-empty to erase them as written',
    )
  return { isMisread, recordCount: count.recordCount }
}

function readSelection({ key = [], keysFile, keyEncoding, topics = ['*'] }: EraseOptions) {
  if (key.includes('')) throw usageError('--key is empty: records without a key cannot be erased')
  const lines = keysFile === undefined ? [] : nonBlankLines(readTextFile(keysFile))
  const keys = [...new Set([...key, ...lines.map(({ text }) => text)])]
  if (keys.length === 0) throw usageError('no keys to erase: use --key, --keys-file or --services')
  if (keys.length > ERASURE_KEYS_MAX)
    throw usageError(`a request takes at most ${ERASURE_KEYS_MAX} keys, not ${keys.length}: split the file`)
  return { keys, key_encoding: keyEncoding, topics: topics.flatMap((list) => list.split(',')) }
}

async function confirm({ io }: HttpContext, subject: string): Promise<void> {
  io.log(`Erase ${subject} from every copy? This cannot be undone. Type 'erase' to confirm:`)
  for await (const line of splitLines(io.input())) {
    if (line.toString().trim() === 'erase') return
    break
  }
  throw new CliError('not confirmed; nothing was erased')
}

function warnOfDenied({ io }: HttpContext, topics: readonly string[]): void {
  if (topics.length > 0) io.log(`not covered, because you lack the 'delete' permission: ${topics.join(', ')}`)
}

function describeKeys(count: number | null): string {
  return count === null ? "the services' deleted state" : formatCount(count, 'key')
}

async function countMatches({ io, http }: HttpContext, selection: Selection) {
  const count = new ErasureCount()
  try {
    while (count.next !== null) {
      const { data } = await http.POST('/v1/erasures/preview', { body: { ...selection, cursor: count.next } })
      io.setStatus(`reading topic ${count.add(data).topics.size} of ${data.topics.length}`)
    }
  } finally {
    io.setStatus('')
  }
  return count
}

function describeCount({ recordCount, isExact, topics, matchedKeys }: ErasureCount, { keys }: Selection) {
  const place = `in ${formatCount(topics.size, 'topic')}`
  if (recordCount === null) return `an unknown number of records ${place}`
  return `${isExact ? '' : 'at least '}${formatCount(recordCount, 'record')} ${place}; ${matchedKeys.size} of ${describeKeys(keys.length)} matched`
}

async function showDryRun(context: HttpContext, selection: Selection) {
  const { io, output, http } = context
  const { data } = await http.POST('/v1/erasures/preview', { body: { topics: selection.topics } })
  warnOfDenied(context, data.denied_topics)
  const count = await countMatches(context, selection)
  const { isExact } = count
  const rows = [...count.topics.values()]
  await output.list(rows, {
    columns: [
      { title: 'TOPIC', value: ({ topic }) => topic },
      { title: 'MATCHES', numeric: true, value: ({ count }) => count },
      { title: 'WARNING', isHidden: isExact, value: ({ warning }) => warning },
    ],
  })
  for (const warning of count.checkKeys(selection.keys).warnings) io.log(warning)
  output.info(`dry run: would erase ${describeCount(count, selection)}`)
}

async function showStatus(
  { io, output, http }: HttpContext,
  id: string,
  { wait = false }: { readonly wait?: boolean },
): Promise<void> {
  const printed = new Set<string>()
  for (;;) {
    const data = await http
      .poll('copies', () => http.GET('/v1/erasures/{id}', { params: { path: { id } } }))
      .finally(() => io.setStatus(''))
    if (!wait || data.completed_at_ms !== null) return output.data(data, formatStatus(data).join('\n'))
    // A copy that needs the operator would otherwise look like a slow one.
    for (const line of data.pending.filter(({ reason }) => reason !== null).map(formatPending))
      if (!printed.has(line)) {
        printed.add(line)
        io.log(line)
      }
    io.setStatus(`pending copies: ${sumBy(data.copies, ({ pending }) => pending)}`)
    await sleep(io.environment, POLL_INTERVAL_MS)
  }
}

function nameOf({ kind, broker_id }: { kind: string; broker_id: number | null }): string {
  return broker_id === null ? kind : `${kind} on broker ${broker_id}`
}

function formatPending(copy: ErasureStatus['pending'][number]): string {
  const { topic, partition, reason } = copy
  return `pending: ${nameOf(copy)}${topic === null ? '' : `, ${topic} [${partition}]`}${reason === null ? '' : `: ${reason}`}`
}

function formatCounts(summary: ErasureSummary): string[] {
  if (summary.key_count === null) return []
  const { records, unmatchedKeys } = formatErasureCounts(summary)
  const label = summary.completed_at_ms === null ? 'records to remove' : 'records removed'
  return [`${label}: ${records}`, `keys that matched no record: ${unmatchedKeys}`]
}

function formatStatus(status: ErasureStatus): string[] {
  const { id, completed_at_ms, copies, pending } = status
  const unlisted = sumBy(copies, (group) => group.pending) - pending.length
  return [
    `erasure ${id}: ${completed_at_ms === null ? 'open' : `completed at ${formatTimestamp(completed_at_ms)}`}`,
    `requested at ${formatTimestamp(status.created_at_ms)} by ${status.link === null ? status.owner : `link ${status.link}`}`,
    `erases ${describeKeys(status.key_count)} in ${status.topics.join(', ') || 'topics that you may not describe'}`,
    ...formatCounts(status),
    ...copies.map((group) => `  ${nameOf(group)}: ${group.done} of ${group.done + group.pending} done`),
    ...pending.map(formatPending),
    ...(unlisted > 0 ? [`pending: ${unlisted} more`] : []),
    ...status.removed_disks.map(
      (disk) => `not erased: disk ${disk.directory_id} of the removed broker ${disk.broker_id}; wipe it`,
    ),
    'the request does not wait for these copies:',
    ...status.other_copies.map(({ name, state, expires_at_ms, hint }) => {
      const expiry =
        expires_at_ms === null ? '' : `; older records expire at ${formatTimestamp(expires_at_ms)}`
      return `  ${name}: ${state}${expiry}${hint === null ? '' : `; ${hint}`}`
    }),
  ]
}

async function listErasures({ output, http }: HttpContext, { count }: { readonly count: number }) {
  const { items, hasMore } = await fetchPages('erasures', count, (query) =>
    http.GET('/v1/erasures', { params: { query } }),
  )
  await output.list(items, {
    hasMore,
    empty: 'no erasure requests',
    columns: [
      { title: 'ID', value: ({ id }) => id },
      { title: 'STATE', value: ({ completed_at_ms }) => (completed_at_ms === null ? 'open' : 'completed') },
      { title: 'REQUESTED', value: ({ created_at_ms }) => formatTimestamp(created_at_ms) },
      { title: 'OWNER', value: ({ owner, link }) => (link === null ? owner : `link ${link}`) },
      { title: 'KEYS', value: ({ key_count }) => key_count ?? 'services' },
      { title: 'TOPICS', numeric: true, value: ({ topic_count }) => topic_count },
      { title: 'RECORDS', value: (erasure) => erasure.key_count && formatErasureCounts(erasure).records },
      {
        title: 'UNMATCHED-KEYS',
        value: (erasure) => erasure.key_count && formatErasureCounts(erasure).unmatchedKeys,
      },
    ],
  })
}

/** Registers the `erase` command and its subcommands. */
export function addEraseCommands(program: CliCommand): void {
  const waitHelp = 'wait until the request is complete, and print its status'
  const command = withHttpOption(program.command('erase'))
    .description('erase the records with given keys from every copy (GDPR right to erasure)')
    .option('--key <key>', 'a record key; repeatable', collectStrings)
    .option('--keys-file <file>', 'a file with one key per line')
    .choiceOption('--key-encoding <name>', 'the encoding of the keys', KEY_ENCODINGS, 'utf8')
    .option(
      '--topics <pattern,...>',
      'topic names, or patterns with *; repeatable (default: all topics that you may delete)',
      collectStrings,
    )
    .option('--services', "erase deleted jobs, Redis keys and other state from the services' logs")
    .option('--dry-run', 'count the matching records in each topic, and erase nothing')
    .option('--yes', 'erase without a confirmation prompt')
    .option('--allow-empty', 'succeed even if no record matches, as for keys that only backups have')
    .option('--wait', waitHelp)
    .option(
      '--idempotency-key <text>',
      'a unique text with which a repeated command creates no second request',
    )
    .httpAction(erase)
    .details('An erasure cannot be cancelled or undone. Records that are produced later are kept.')
    .examples(
      'millrace erase --key user-42 --dry-run',
      "millrace erase --keys-file keys.txt --topics 'orders*' --yes --wait",
    )
  // The parent parses the options that it shares with a subcommand.
  command.hook('preSubcommand', (parent, child) => {
    for (const option of parent.options) {
      const name = option.attributeName()
      if (child.options.some(({ long }) => long === option.long))
        child.setOptionValue(name, parent.getOptionValue(name))
      else if (parent.getOptionValueSource(name) === 'cli')
        child.error(`error: unknown option '${option.long}'`)
    }
  })
  withHttpOption(command.command('describe').alias('status'))
    .description('show which copies an erasure request has reached')
    .argument('<id>', 'the ID of the request')
    .option('--wait', waitHelp)
    .httpAction(showStatus)
    .examples('millrace erase describe 5d1c0a7be2f94c36a81b07de')
  withHttpOption(command.command('list'))
    .description('list erasure requests, newest first')
    .addOption(countOption('requests'))
    .httpAction(listErasures)
    .examples('millrace erase list')
}
