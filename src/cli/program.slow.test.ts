import { readFileSync } from 'node:fs'
import type { Command } from 'commander'
import { describe, expect, it } from 'vitest'
import { FakeIo } from '../../test/support/fakes/fake-cli-io.ts'
import { advanceUntilSettled } from '../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { VERSION } from '../base/version.ts'
import { CommandRunner } from './common/command-runner.ts'
import { buildProgram, runCli } from './program.ts'

function leaves(command: Command): Command[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(leaves)
}

function pathOf(command: Command): string[] {
  return command.parent === null ? [] : [...pathOf(command.parent), command.name()]
}

const paths = leaves(buildProgram(new CommandRunner(new FakeIo())))
  .map(pathOf)
  .filter(([first]) => first !== 'help')

async function cli(...args: string[]): Promise<{ exitCode: number; io: FakeIo; out: string; notes: string }> {
  const io = new FakeIo()
  const exitCode = await runCli(args, io)
  return { exitCode, io, out: io.outText, notes: io.notes.join('\n') }
}

describe('help', () => {
  it.each(paths.map((path) => [path.join(' '), path] as const))(
    'includes an example for %s',
    async (name, path) => {
      const { exitCode, out } = await cli(...path, '--help')
      expect(exitCode).toBe(0)
      const examples = out.split('\n').filter((line) => line.includes('$ '))
      expect(examples.length).toBeGreaterThan(0)
      for (const example of examples) expect(example).toContain(`millrace ${name}`)
      expect(out).toContain('--json')
      expect(out).toContain('--bootstrap')
    },
  )

  it.each(paths.map((path) => [path.join(' '), path] as const))(
    'prints the same text for "help %s" as for --help',
    async (_name, path) => {
      const { out } = await cli(...path, '--help')
      expect(await cli('help', ...path)).toMatchObject({ exitCode: 0, out, notes: '' })
    },
  )

  it('supports the top level, command groups and aliases', async () => {
    expect((await cli('help')).out).toBe((await cli('--help')).out)
    expect((await cli('help', 'topic')).out).toContain('Usage: millrace topic [options] [command]')
    expect((await cli('help', 'txn', 'list')).out).toContain('Usage: millrace transaction list [options]')
  })

  it('lists the exit codes and has no colours by default', async () => {
    const io = new FakeIo()
    io.columns = 60
    expect(await runCli(['--help'], io)).toBe(0)
    expect(io.outText).toContain('Exit codes: 0 success, 1 failure, 2 usage error')
    expect(io.outText).not.toContain('\x1b[')
  })

  it('uses colours if they are enabled', async () => {
    const io = new FakeIo()
    io.stdoutColour = true
    await runCli(['--help'], io)
    expect(io.outText).toContain('\x1b[1mTopics and records:\x1b[22m')
  })
})

describe('invalid command line', () => {
  it.each([
    [['topc'], "unknown command 'topc'"],
    [['help', 'topc'], "unknown command 'topc'\n(Did you mean topic?)"],
    [['help', 'topic', 'crate'], "unknown command 'topic crate'\n(Did you mean create?)"],
    [['help', 'produce', 'x'], "unknown command 'produce x'"],
    [['start', '--listen', 'SSL://a:1'], 'supports only PLAINTEXT://, not SSL://'],
    [['start', '--advertise', ':9092'], 'with a host that clients can reach'],
    [['start', '--http', 'https://a:1'], 'supports only http://'],
    [['topic', 'create'], "missing required argument 'name'"],
    [['topic', 'create', 't', '--partitions', '0'], 'expected an integer from 1 to'],
    [['topic', 'create', 't', '--partitions', 'x'], 'expected an integer from 1 to'],
    [['topic', 'create', 't', '--config', 'x'], 'expected NAME=VALUE'],
    [['topic', 'delete'], "missing required argument 'name'"],
    [['produce', 't', '--acks', '2'], 'expected all, 1 or 0'],
    [['produce', 't', '--compression', 'zip'], 'Allowed choices are none, gzip, snappy, lz4, zstd'],
    [['consume', 't', '--format', '%z'], "unknown token '%z'"],
    [['consume', 't', '--count', '0'], 'expected an integer from 1 to'],
    [['topic', 'create', 't', '-p', 'x'], 'expected an integer'],
    [['produce', 't', '--format', '%k%v'], 'needs a separator between %k and %v'],
    [['consume', 't', '-p', '0,x'], 'expected an integer'],
    [['records', 'delete', 't'], "required option '-o, --before <position>' not specified"],
    [['group', 'reset-offsets', 'g', '--shift-by', 'x'], 'expected an integer'],
    [['config', 'get', 'table', 't'], 'expected one of topic, broker, group'],
    [['completion', 'csh'], 'Allowed choices are bash, zsh, fish'],
    [['doctor', '--listen', '9092'], 'expected HOST:PORT'],
    [['start', '--http', '9644'], 'expected HOST:PORT'],
    [['start', '--log-format', 'xml'], 'Allowed choices are json, pretty'],
    [['profile', 'cpu', '--seconds', '301'], 'greater than 0 and at most 300'],
    [['bench', '--rate', '0'], 'expected an integer from 1 to'],
    [['start', '--listen', '9092'], 'expected HOST:PORT'],
    [['start', '--nonsense'], "unknown option '--nonsense'"],
    [['start', '--data', ''], 'the directory path is empty'],
    [['unsafe-recover', ''], 'the directory path is empty'],
    [['backup', 'create', ''], 'the directory path is empty'],
    [['backup', 'restore', '/nonexistent', '--data', ''], 'the directory path is empty'],
    [['backup', 'create', 's3://'], 'expected a directory or s3://BUCKET/PREFIX'],
    [['backup', 'schedule', 'gs://bucket/there'], 'expected a directory or s3://BUCKET/PREFIX'],
    [['backup', 'verify', 's3:/bucket'], 'expected a directory or s3://BUCKET/PREFIX'],
    [['start', '--set', 'no.such.option=1', '--data', '/nonexistent'], 'no.such.option'],
    [['start', '--config', '/nonexistent/file'], 'file not found: /nonexistent/file'],
    [['topic', 'list', '--bootstrap-server', 'a:b:c'], "invalid bootstrap address 'a:b:c'"],
    [['topic', 'list', '--bootstrap', 'a:b:c'], "invalid bootstrap address 'a:b:c'"],
  ])('%j exits with 2 and explains the error', async (args, message) => {
    const { exitCode, out, notes } = await cli(...args)
    expect(exitCode).toBe(2)
    expect(notes).toContain(message)
    expect(out).toBe('')
  })

  it.each([
    [['broker', 'drain', 'x', '--json'], "'x' is invalid for argument 'id'"],
    [['broker', 'drain', '--json'], "missing required argument 'id'"],
    [['--json', 'broker', 'drian', '3'], "unknown command 'drian'"],
    [['broker', '--json'], 'missing command'],
  ])('%j reports the error as one JSON object', async (args, message) => {
    const { exitCode, io } = await cli(...args)
    expect(exitCode).toBe(2)
    expect(io.notes.map((note) => JSON.parse(note))).toEqual([
      { error: expect.stringContaining(message), exit_code: 2 },
    ])
  })
})

describe('unreachable broker', () => {
  it('exits with 4 and suggests a fix', async () => {
    const { exitCode, notes } = await cli('topic', 'list', '--bootstrap', '127.0.0.1:1')
    expect(exitCode).toBe(4)
    expect(notes).toBe(
      "error: cannot reach a broker: 127.0.0.1:1: connection refused (start a broker with 'millrace start', or pass its address with --bootstrap HOST:PORT)",
    )
  })

  it('retries for the duration of --wait', async () => {
    const environment = new ManualEnvironment()
    const io = new FakeIo(environment)
    io.stderrColumns = 80
    const args = ['cluster', 'health', '--wait', '2s', '--bootstrap', '127.0.0.1:1']
    expect(await advanceUntilSettled(environment, runCli(args, io))).toBe(4)
    expect(environment.monotonicMs()).toBeGreaterThan(1_700)
    expect(io.statuses[0]).toBe('waiting for the cluster')
    expect(io.notes).toEqual([expect.stringContaining('cannot reach a broker')])
  })

  it('falls back to MILLRACE_BOOTSTRAP, and reports the error as JSON with --json', async () => {
    const io = new FakeIo()
    io.variables['MILLRACE_BOOTSTRAP'] = '127.0.0.1:2'
    expect(await runCli(['--json', 'group', 'list'], io)).toBe(4)
    expect(JSON.parse(io.notes[0]!)).toMatchObject({
      exit_code: 4,
      error: expect.stringContaining('127.0.0.1:2'),
    })
  })
})

describe('--version', () => {
  it('prints the version in package.json', async () => {
    const { version } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')) as {
      version: string
    }
    expect(VERSION).toBe(version)
    expect(await cli('--version')).toMatchObject({ exitCode: 0, out: `${version}\n` })
  })
})
