import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { MemoryBroker } from '../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../test/support/clients/run-cli.ts'
import { FakeIo } from '../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../test/support/runtime/test-directory.ts'
import { timeZoneDataVersion } from '../base/time-zone-data.ts'

let broker: MemoryBroker

beforeAll(async () => {
  broker = await MemoryBroker.start({ 'num.partitions': '2' })
})
afterAll(() => broker.stop())

const cli = (args: string, input: readonly (string | Buffer)[] = [], columns: number | null = null) =>
  runCli(broker.port, args, { input, columns })

describe('topic', () => {
  it('creates, lists, describes and deletes a topic', async () => {
    expect(await cli('topic create life --partitions 3 --config retention.ms=60000')).toMatchObject({
      exitCode: 0,
      notes: ['created topic life: 3 partitions, replication factor 1'],
    })
    expect((await cli('topic list')).lines).toContain('life            3         1')
    const described = await cli('topic describe life')
    expect(described.lines[1]).toBe('configuration: retention.ms=60000')
    expect(described.lines).toHaveLength(6)
    expect(jsonOf(await cli('topic describe life --json'))).toMatchObject([
      {
        name: 'life',
        internal: false,
        configs: { 'retention.ms': '60000' },
        partitions: [{ partition: 0, leader: 1, start_offset: 0, end_offset: 0 }, {}, {}],
      },
    ])
    expect(await cli('topic delete life')).toMatchObject({ exitCode: 0, notes: ['deleted topic life'] })
    expect(await cli('topic describe life')).toMatchObject({ exitCode: 3 })
  })

  it('reports errors with the matching exit code', async () => {
    await cli('topic create twice')
    expect(await cli('topic create twice')).toMatchObject({
      exitCode: 1,
      notes: [expect.stringContaining('choose another name')],
    })
    expect(await cli('topic create a/b')).toMatchObject({
      exitCode: 1,
      notes: [expect.stringContaining('INVALID_TOPIC_EXCEPTION')],
    })
    expect(await cli('topic create many --replication-factor 3')).toMatchObject({
      exitCode: 1,
      notes: [expect.stringContaining('between 1 and the number of brokers')],
    })
    expect(await cli('topic delete nosuch twice')).toMatchObject({
      exitCode: 3,
      notes: [expect.stringContaining('nosuch'), 'deleted topic twice'],
    })
  })
})

describe('bulk topic operations and config changes', () => {
  it('creates several topics and leaves existing ones unchanged', async () => {
    expect((await cli('topic create many-a many-b -p 2 -c retention.ms=1000 --dry-run')).notes).toEqual([
      'would create topic many-a: 2 partitions, replication factor 1',
      'would create topic many-b: 2 partitions, replication factor 1',
    ])
    expect(await cli('topic create many-a -p 2')).toMatchObject({ exitCode: 0 })
    expect(jsonOf(await cli('topic create many-a many-b -p 2 --if-not-exists --json'))).toEqual([
      { name: 'many-a', partition_count: 2, replication_factor: 1, created: false },
      { name: 'many-b', partition_count: 2, replication_factor: 1, created: true },
    ])
    expect(await cli('topic create many-a many-c')).toMatchObject({
      exitCode: 1,
      notes: [
        expect.stringContaining('TOPIC_ALREADY_EXISTS'),
        expect.stringContaining('created topic many-c'),
      ],
    })
    expect((await cli('topic add-partitions many-a many-b -n 1')).notes).toEqual([
      expect.stringContaining('increased topic many-a from 2 to 3 partitions'),
      expect.stringContaining('increased topic many-b from 2 to 3 partitions'),
    ])
    expect(await cli('topic add-partitions many-a --to 9 -n 1')).toMatchObject({ exitCode: 2 })
  })

  it('selects topics by regular expression, and deletes them only with --execute', async () => {
    await cli('topic create by-name-1 by-name-2 other')
    expect(jsonOf(await cli('topic list by-name-.* -r --json'))).toMatchObject([
      { name: 'by-name-1' },
      { name: 'by-name-2' },
    ])
    expect(jsonOf(await cli('topic describe by-name-1|other --regex --json'))).toMatchObject([
      { name: 'by-name-1' },
      { name: 'other' },
    ])
    expect(await cli('topic list nosuch other')).toMatchObject({
      exitCode: 3,
      lines: [expect.any(String), expect.stringContaining('other')],
    })
    expect(await cli('topic delete by-name-.* -r')).toMatchObject({
      exitCode: 0,
      lines: ['by-name-1', 'by-name-2'],
      notes: ['dry run: pass --execute to delete 2 topics permanently'],
    })
    expect((await cli('topic delete by-name-.* -r --execute')).notes).toEqual([
      'deleted topic by-name-1',
      'deleted topic by-name-2',
    ])
    expect(await cli('topic list by-name-.* -r')).toMatchObject({ exitCode: 3 })
  })

  it('distinguishes a config that is not set from an unknown one when unsetting', async () => {
    await cli('topic create bare -c segment.ms=1000')
    for (const args of ['config unset topic bare retention.ms', 'topic alter bare --unset retention.ms'])
      expect(await cli(args)).toMatchObject({ exitCode: 0, notes: ['not set on topic bare: retention.ms'] })
    expect(jsonOf(await cli('config unset topic bare retention.ms --json'))).toEqual([
      { topic: 'bare', configs: {}, executed: true },
    ])
    expect((await cli('config unset topic bare segment.ms retention.ms')).notes).toEqual([
      'changed topic bare: segment.ms unset',
      'not set on topic bare: retention.ms',
    ])
    expect(await cli('config unset topic bare retention.mss')).toMatchObject({
      exitCode: 3,
      notes: [expect.stringContaining('unknown topic config retention.mss')],
    })
  })

  it('appends to and subtracts from a list config', async () => {
    await cli('topic create listed')
    expect((await cli('topic alter listed --append cleanup.policy=compact')).notes).toEqual([
      'changed topic listed: compact appended to cleanup.policy',
    ])
    expect((await cli('config get topic listed')).lines[1]).toMatch(/^cleanup.policy +delete,compact +topic$/)
    await cli('topic alter-config listed --subtract cleanup.policy=delete')
    expect((await cli('config get topic listed')).lines[1]).toMatch(/^cleanup.policy +compact +topic$/)
    expect(await cli('topic alter listed --append a=1 --unset a')).toMatchObject({ exitCode: 2 })
  })
})

describe('produce and consume', () => {
  it('round-trip values, keys, headers and nulls', async () => {
    const lines = ['a:1\n', 'b:2\nc:', '3\n', 'd:\n']
    const produced = await cli(
      'produce carried --key-separator : --header source=test --header n=1 --empty-as-null --partition 1 --json',
      lines,
    )
    expect(jsonOf(produced)).toMatchObject(
      [0, 1, 2, 3].map((offset) => ({ topic: 'carried', partition: 1, offset })),
    )
    const consumed = await cli('consume carried --exit-at-end --format %p/%o:%k=%v(%S)[%h]\\n')
    expect(consumed.lines).toEqual([
      '1/0:a=1(1)[source=test,n=1]',
      '1/1:b=2(1)[source=test,n=1]',
      '1/2:c=3(1)[source=test,n=1]',
      '1/3:d=(-1)[source=test,n=1]',
    ])
    expect(jsonOf(await cli('consume carried --exit-at-end --json --from 3 --partition 1'))).toMatchObject([
      {
        key: 'd',
        value: null,
        headers: [
          { key: 'source', value: 'test' },
          { key: 'n', value: '1' },
        ],
      },
    ])
  })

  it('support every compression codec and print a summary', async () => {
    await cli('topic create codecs')
    for (const codec of ['none', 'gzip', 'snappy', 'lz4', 'zstd'])
      expect(await cli(`produce codecs --partition 0 --compression ${codec}`, ['x\ny\n'])).toMatchObject({
        exitCode: 0,
        notes: [
          'produced 2 records to codecs',
          expect.stringMatching(/^ {2}partition 0: 2 \(offsets \d to \d\)$/),
        ],
      })
    expect((await cli('consume codecs --exit-at-end')).lines).toHaveLength(10)
  })

  it('read input from a file, and report a missing file', async () => {
    const file = join(testDirectory(), 'lines.txt')
    writeFileSync(file, 'one\ntwo')
    expect(await cli(`produce filed --file ${file}`)).toMatchObject({ exitCode: 0 })
    expect((await cli('consume filed --exit-at-end')).lines.sort()).toEqual(['one', 'two'])
    expect(await cli('produce filed --file /nonexistent')).toMatchObject({
      exitCode: 1,
      notes: ['produced 0 records to filed', 'error: file not found: /nonexistent'],
    })
  })

  it('stop at the first invalid line and report what was produced', async () => {
    await cli('topic create keyed')
    expect(await cli('produce keyed --key-separator =', ['a=1\nb\nc=3\n'])).toMatchObject({
      exitCode: 1,
      notes: [
        'produced 1 record to keyed',
        expect.any(String),
        "error: input line 2 does not contain the key separator '='",
      ],
    })
  })

  it('respect the start and end positions', async () => {
    await cli('produce range --partition 0', ['0\n1\n2\n3\n4\n'])
    expect((await cli('consume range --partition 0 --from 2 --count 2')).lines).toEqual(['2', '3'])
    expect((await cli('consume range --exit-at-end --from 1h')).lines).toHaveLength(5)
    expect((await cli('consume range --partition 0 --from 1 --until 3')).lines).toEqual(['1', '2'])
    expect((await cli('consume range --until 1h')).lines).toEqual([])
    expect(await cli('consume range --until 3 --exit-at-end')).toMatchObject({ exitCode: 2 })
    expect((await cli('consume range --exit-at-end --from end')).lines).toEqual([])
    expect(await cli('consume range --partition 0 --from 99')).toMatchObject({
      exitCode: 1,
      notes: [expect.stringContaining('OFFSET_OUT_OF_RANGE')],
    })
    for (const end of ['--exit-at-end', '--until end', '--until 200'])
      expect(await cli(`consume range --from 99 ${end}`)).toMatchObject({
        exitCode: 1,
        notes: ['error: offset 99 is out of range: range [0], the longest partition, ends at offset 5'],
      })
    expect(await cli('consume range --partition 0 --from 99-200')).toMatchObject({
      exitCode: 1,
      notes: ['error: offset 99 is out of range: range [0] ends at offset 5'],
    })
    expect(await cli('consume range --partition 0 --from 5 --exit-at-end')).toMatchObject({
      exitCode: 0,
      notes: [],
    })
    expect(await cli('consume range --from 3 --exit-at-end')).toMatchObject({
      exitCode: 0,
      lines: ['3', '4'],
      notes: ['skipping 1 partition that ends before offset 3, the --from position'],
    })
    expect(await cli('consume nosuch')).toMatchObject({ exitCode: 3 })
    expect(await cli('consume range --partition 9')).toMatchObject({ exitCode: 2 })
    expect(await cli('consume range --from nonsense')).toMatchObject({ exitCode: 2 })
  })

  it('preserve binary data', async () => {
    await cli('produce bytes --binary --partition 0', [Buffer.from([0xff, 0xfe, 0x0a])])
    const [record] = jsonOf(await cli('consume bytes --exit-at-end --json --base64')) as { value: unknown }[]
    expect(record!.value).toEqual({ base64: '//4=' })
  })
})

describe('JSON input and record filters', () => {
  it('produce --from-json accepts the output of consume --json', async () => {
    const line =
      '{"topic":"x","partition":1,"offset":7,"timestamp":1790000000000,"key":"k","value":{"base64":"//4="},"headers":[{"key":"h","value":null}]}'
    const produced = await cli('produce roundtrip --from-json --allow-expired', [
      `${line}\n{"value":null,"headers":{"a":"b"}}\n`,
    ])
    expect(produced.exitCode).toBe(0)
    const records = jsonOf(await cli('consume roundtrip --exit-at-end --json'))
    expect(records).toContainEqual({ ...JSON.parse(line), topic: 'roundtrip', offset: 0 })
    expect(records).toContainEqual(
      expect.objectContaining({ value: null, headers: [{ key: 'a', value: 'b' }] }),
    )
    expect(await cli('produce roundtrip --from-json', ['{"value":1}\n'])).toMatchObject({
      exitCode: 1,
      notes: [
        'produced 0 records to roundtrip',
        expect.stringContaining("line 1 has an invalid 'value': expected a string"),
      ],
    })
    expect(await cli('produce roundtrip --from-json --key k')).toMatchObject({ exitCode: 2 })
  })

  it('consume filters records by key, value and header', async () => {
    await cli('produce picked --partition 0 --key-separator = --header who=me', ['a=one\nb=two\na=three\n'])
    await cli('produce picked --partition 0 --key c', ['four\n'])
    expect((await cli('consume picked --exit-at-end --key a')).lines).toEqual(['one', 'three'])
    expect((await cli('consume picked --exit-at-end --value /^T/i')).lines).toEqual(['two', 'three'])
    expect((await cli('consume picked --exit-at-end --header who=me --value o')).lines).toEqual([
      'one',
      'two',
    ])
    expect((await cli('consume picked --partition 0 --count 1 --key c')).lines).toEqual(['four'])
    expect(await cli('consume picked --value /(/')).toMatchObject({ exitCode: 2 })
  })

  it('consume --key selects the exact key, and --key-contains a part', async () => {
    const keys = ['a', 'ab', '/a/', '', null, { base64: '/wA=' }]
    const lines = keys.map((key, index) => `${JSON.stringify({ key, value: String(index) })}\n`)
    await cli('produce exact --partition 0 --from-json', lines)
    const found = async (filter: string) =>
      (await cli(`consume exact --exit-at-end ${filter}`)).lines.join('')
    expect(await found('--key a')).toBe('0')
    expect(await found('--key /a/')).toBe('2')
    expect(await found('--key=')).toBe('3')
    expect(await found('--key FF00 --key-encoding hex')).toBe('5')
    expect(await found('--key /wA= --key-encoding base64')).toBe('5')
    expect(await found('--key-contains a')).toBe('012')
    expect(await found('--key-contains /^a/')).toBe('01')
    expect((await cli('consume exact -e --key /^a$/')).notes.join()).toContain('use --key-contains')
    expect(await cli('consume exact --key zz --key-encoding hex')).toMatchObject({ exitCode: 2 })
  })
})

describe('consume ranges', () => {
  it('accepts the offset syntax of kcat and rpk', async () => {
    await cli('topic create parts -p 2')
    await cli('produce parts -p 0', ['0\n1\n2\n3\n4\n'])
    await cli('produce parts -p 1', ['a\n'])
    expect((await cli('consume parts -p 0 -o 1-3')).lines).toEqual(['1', '2'])
    expect((await cli('consume parts -p 0 -o -2 -e')).lines).toEqual(['3', '4'])
    expect((await cli('consume parts -p 0 -o +3 -n 1')).lines).toEqual(['3'])
    expect((await cli('consume parts -p 0,1 -o :1')).lines.sort()).toEqual(['0', 'a'])
    expect((await cli('consume parts -o 3:end')).lines).toEqual(['3', '4'])
    expect((await cli('consume parts -o @1h:end')).lines).toHaveLength(6)
    // Partition 1 ends before this range, so the command must not wait for it.
    expect((await cli('consume parts -o 4-9')).lines).toEqual(['4'])
    expect((await cli('consume parts -o 40-90')).lines).toEqual([])
    expect(await cli('consume parts -o 3-3')).toMatchObject({ exitCode: 2 })
    expect(await cli('consume parts -o 1-3 -e')).toMatchObject({ exitCode: 2 })
    expect((await cli('consume par.s -r -e')).lines).toHaveLength(6)
    expect((await cli('consume parts -p 0 -o 4 -e -f %i:%v{hex}\\n')).lines).toEqual(['1:34'])
  })
})

describe('produce input', () => {
  it('parses lines according to --format', async () => {
    const produced = await cli('produce formed --format %p:%h:%k=%v -k none -H all=1', [
      '1:a=b:k=v\n0:::==x\n',
    ])
    expect(produced.notes[1]).toBe('produced 2 records to formed')
    expect((await cli('consume formed -e -f %p|%k|%v|%h\\n')).lines.sort()).toEqual([
      '0|:|=x|all=1',
      '1|k|v|all=1,a=b',
    ])
    expect(await cli('produce formed --format %k -K :')).toMatchObject({ exitCode: 2 })
  })

  it('sends a whole file as one record with --single-record', async () => {
    const file = join(testDirectory(), 'lines.txt')
    writeFileSync(file, 'one\ntwo\n')
    await cli(`produce whole -p 0 --single-record --file ${file} --file ${file}`)
    await cli('produce whole -p 0 --single-record', ['a\n', 'b'])
    expect(jsonOf(await cli('consume whole -p 0 -e --json'))).toMatchObject([
      { value: 'one\ntwo\n' },
      { value: 'one\ntwo\n' },
      { value: 'a\nb' },
    ])
  })
})

describe('consume --group', () => {
  it.each([
    ['until', '--until 2'],
    ['count', '--count 2'],
  ])('does not commit the records after --%s', async (name, option) => {
    await cli(`produce stop-${name} --partition 0`, ['0\n1\n2\n3\n'])
    const consume = `consume stop-${name} --group stop-${name}`
    expect((await cli(`${consume} ${option}`)).lines).toEqual(['0', '1'])
    expect((await cli(`${consume} --exit-at-end`)).lines).toEqual(['2', '3'])
  })

  it('does not commit records that it failed to print', async () => {
    await cli('produce unprinted --partition 0', ['0\n1\n'])
    const consume = 'consume unprinted --group unprinted --exit-at-end'
    const out = vi.spyOn(FakeIo.prototype, 'out').mockRejectedValueOnce(new Error('disk full'))
    await Promise.allSettled([cli(consume)])
    out.mockRestore()
    expect((await cli(consume)).lines).toEqual(['0', '1'])
  })
})

it('prints an emoji in the --format of consume', async () => {
  await cli('produce emoji', ['a\n'])
  expect((await cli('consume emoji --exit-at-end --format 📦%v')).out).toBe('📦a')
})

describe('group reset-offsets and delete', () => {
  it('preview changes, apply them with --execute, and clamp offsets to the log', async () => {
    await cli('produce reset --partition 0', ['0\n1\n2\n3\n4\n'])
    await cli('consume reset --group r --exit-at-end')
    const planned = await cli('group reset-offsets r --to beginning')
    expect(planned.lines[1]).toBe('reset          0          5    0    5    5       -5')
    expect(planned.notes).toEqual(['dry run: pass --execute to reset the offsets'])
    expect(
      jsonOf(await cli('group reset-offsets r --shift-by -2 --topic reset --partition 0 --execute --json')),
    ).toEqual([
      {
        group: 'r',
        topic: 'reset',
        partition: 0,
        before: 5,
        after: 3,
        end: 5,
        lag: 2,
        skipped: -2,
        executed: true,
      },
    ])
    expect((await cli('consume reset --group r --exit-at-end')).lines).toEqual(['3', '4'])
    await cli('group reset-offsets r --to 99 --execute')
    expect(jsonOf(await cli('group describe r --json'))).toMatchObject([
      { partitions: [{ committed_offset: 5 }, {}] },
    ])
    expect(await cli('group reset-offsets r')).toMatchObject({ exitCode: 2 })
    expect(await cli('group reset-offsets r --to end --partition 0')).toMatchObject({ exitCode: 2 })
    expect(await cli('group reset-offsets nosuch --to end')).toMatchObject({ exitCode: 3 })
    expect(await cli('group delete-offsets r --topic reset --partition 0')).toMatchObject({
      exitCode: 0,
      notes: ['deleted committed offset 5 of group r for reset [0]'],
    })
    expect(await cli('group delete-offsets r --topic reset --partition 0')).toMatchObject({ exitCode: 3 })
    expect(await cli('group delete r nosuch')).toMatchObject({ exitCode: 3 })
    expect(await cli('group describe r')).toMatchObject({ exitCode: 3 })
  })
})

describe('group seek and describe', () => {
  it('seek copies offsets from another group or a file', async () => {
    await cli('produce seek -p 0', ['0\n1\n2\n3\n4\n'])
    await cli('consume seek --group first -n 3')
    expect(jsonOf(await cli('group seek second --to-group first -t seek:0 --execute --json'))).toMatchObject([
      { group: 'second', partition: 0, before: null, after: 3, executed: true },
    ])
    const commits = await cli('group describe second --commits')
    expect(commits.out).toBe('seek 0 3\n')
    const file = join(testDirectory(), 'offsets')
    writeFileSync(file, 'seek 0 1\nseek 1 0\n')
    expect(jsonOf(await cli(`group seek second --to-file ${file} -t seek:0 --json`))).toMatchObject([
      { before: 3, after: 1, executed: false },
    ])
    expect(await cli(`group seek second --to-file ${file} -t other`)).toMatchObject({ exitCode: 3 })
    expect(await cli('group seek second --to-file /nonexistent')).toMatchObject({ exitCode: 1 })
    expect(await cli('group seek second --to-group nosuch')).toMatchObject({ exitCode: 3 })
    expect(await cli('group seek second --to end --to-group first')).toMatchObject({ exitCode: 2 })
    expect(await cli('group seek second --to end -t seek:7')).toMatchObject({ exitCode: 2 })
    expect(await cli('group delete-offsets second -t seek:0')).toMatchObject({ exitCode: 0 })
  })

  it('describe prints one summary line per matching group', async () => {
    await cli('produce summed -p 0', ['0\n1\n'])
    await cli('consume summed --group sum-1 -n 1')
    await cli('consume summed --group sum-2 -e')
    expect((await cli('group describe sum-.* -r --summary')).lines).toEqual([
      'GROUP  STATE  TYPE     MEMBERS  TOPICS  LAG',
      'sum-1  Empty  classic        0       1    1',
      'sum-2  Empty  classic        0       1    0',
    ])
    expect((await cli('group describe sum-1 --by-topic')).lines[1]).toBe('sum-1  summed           2    1')
    expect((await cli('group describe --json')).lines.length).toBeGreaterThan(1)
    expect(jsonOf(await cli('group list --state empty --json'))).toContainEqual(
      expect.objectContaining({ id: 'sum-1' }),
    )
    expect((await cli('group list --state Stable')).notes).toEqual(['no groups'])
    expect(await cli('group describe sum-1 --summary --commits')).toMatchObject({ exitCode: 2 })
    expect(await cli('group describe sum-.* -r --commits')).toMatchObject({ exitCode: 2 })
  })
})

describe('cluster health and logdirs', () => {
  it('report a healthy cluster and its disk usage', async () => {
    const { exitCode, lines } = await cli('cluster health')
    expect([exitCode, lines]).toEqual([
      0,
      [
        expect.stringMatching(/^healthy: brokers 1, topics \d+, partitions \d+$/),
        `time zone data: ${timeZoneDataVersion()} (broker 1)`,
      ],
    ])
    expect(jsonOf(await cli('cluster health --wait 1m --json'))).toMatchObject([
      { healthy: true, unreachable: [], leaderless: [] },
    ])
    expect(await cli('cluster health --wait soon')).toMatchObject({ exitCode: 2 })
    await cli('topic create sized -p 2')
    await cli('produce sized -p 1', ['x\n'])
    const bytes = expect.any(Number)
    const location = { broker: 1, directory: '/data', topic: 'sized' }
    expect(jsonOf(await cli('cluster logdirs -t sized --json'))).toEqual([
      { ...location, partitions: 2, bytes },
    ])
    expect(jsonOf(await cli('cluster logdirs -t sized --by partition --json'))).toEqual([
      { ...location, partition: 1, bytes },
      { ...location, partition: 0, bytes: 0 },
    ])
    const all = await cli('cluster logdirs')
    expect(all.lines[0]).toMatch(/^broker 1 {2}\/data: \d+ partitions, /)
    expect(all.lines[2]).toMatch(/^TOPIC +PARTITIONS +SIZE$/)
    expect((await cli('cluster logdirs --by directory')).lines[2]).toMatch(
      /^BROKER +DIRECTORY +PARTITIONS +SIZE$/,
    )
    expect(await cli('cluster logdirs -t nosuch')).toMatchObject({ exitCode: 3 })
    expect(await cli('cluster logdirs --broker 7')).toMatchObject({ exitCode: 3 })
  })
})

describe('cluster describe and bench', () => {
  it('report the brokers and the benchmark results', async () => {
    const described = await cli('cluster describe')
    expect(described.lines[0]).toBe(`cluster ${broker.broker.clusterId}`)
    expect(described.lines.at(-1)).toMatch(/^ {5}1 {2}127\.0\.0\.1 {2}\d+ {2}- {5}controller$/)
    const [produced, consumed] = jsonOf(await cli('bench --records 500 --record-bytes 100 --json'))
    expect(produced).toMatchObject({
      phase: 'produce',
      records: 500,
      bytes: 50_000,
      latency_ms: { p50: expect.any(Number) },
    })
    expect(consumed).toMatchObject({ phase: 'consume', records: 500, bytes: 50_000 })
    expect((await cli('topic list')).out).not.toContain('millrace-bench')
    await cli('topic create benched')
    expect((await cli('bench --records 10 --topic benched')).notes).toEqual([
      'the benchmark records are in topic benched',
    ])
  })
})

describe('consumer groups', () => {
  it('resume from their committed offsets and report their lag', async () => {
    await cli('produce shared --partition 0', ['0\n1\n2\n3\n4\n'])
    const first = await cli('consume shared --group g --count 2')
    expect(first).toMatchObject({
      exitCode: 0,
      lines: ['0', '1'],
      notes: ['group g: assigned shared [0], shared [1]'],
    })
    expect(jsonOf(await cli('group describe g --json'))).toMatchObject([
      {
        id: 'g',
        state: 'Empty',
        type: 'classic',
        partitions: [
          { topic: 'shared', partition: 0, committed_offset: 2, end_offset: 5, lag: 3, member_id: null },
          { topic: 'shared', partition: 1, committed_offset: 0, end_offset: 0, lag: 0 },
        ],
      },
    ])
    expect((await cli('consume shared --group g --exit-at-end')).lines).toEqual(['2', '3', '4'])
    expect((await cli('group list')).lines.map((line) => line.replace(/ +/g, ' '))).toContain(
      'g Empty classic consumer',
    )
    expect((await cli('group describe g')).lines[0]).toBe('g  Empty, classic, members 0, lag 0')
    expect(await cli('group describe nosuch g')).toMatchObject({ exitCode: 3 })
    expect(await cli('consume shared --group g --partition 0')).toMatchObject({ exitCode: 2 })
  })
})
