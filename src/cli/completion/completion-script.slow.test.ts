import { spawnSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { CommandRunner } from '../common/command-runner.ts'
import { buildProgram } from '../program.ts'
import { completionScript } from './completion-script.ts'

const script = (shell: 'bash' | 'zsh' | 'fish'): string =>
  completionScript(buildProgram(new CommandRunner(new FakeIo())), shell)

/** Runs the script in bash and returns the completions for the last argument. */
function completionsFor(args: readonly string[]): string[] {
  const line = args.map((word) => `'${word}'`).join(' ')
  const { stdout, stderr, status } = spawnSync('bash', ['--norc'], {
    input: `${script('bash')}\nCOMP_WORDS=(${line})\nCOMP_CWORD=${args.length - 1}\n_millrace\nprintf '%s\\n' "\${COMPREPLY[@]}"\n`,
    encoding: 'utf8',
  })
  expect(stderr).toBe('')
  expect(status).toBe(0)
  return stdout.split('\n').filter((word) => word !== '')
}

describe('bash completion', () => {
  it('completes commands and their options', () => {
    expect(completionsFor(['millrace', 'to'])).toEqual(['topic', 'token'])
    expect(completionsFor(['millrace', 'topic', ''])).toEqual(
      expect.arrayContaining(['create', 'alter', 'add-partitions']),
    )
    expect(completionsFor(['millrace', '--json', 'topic', 'create', 'orders', '--part'])).toEqual([
      '--partitions',
    ])
    expect(completionsFor(['millrace', 'group', 'reset-offsets', 'g', '--e'])).toEqual(['--execute'])
    expect(completionsFor(['millrace', 'group', 'seek', 'g', '--e'])).toEqual(['--execute'])
  })

  it('completes the allowed values of an option', () => {
    expect(completionsFor(['millrace', 'produce', 't', '--compression', 'z'])).toEqual(['zstd'])
  })
})

describe('zsh and fish completion', () => {
  it.each(['zsh', 'fish'] as const)('includes every command in the %s script', (shell) => {
    for (const command of buildProgram(new CommandRunner(new FakeIo())).commands)
      expect(script(shell)).toContain(command.name())
  })

  it.each(['zsh', 'fish'] as const)('passes the syntax check of %s, if installed', (shell) => {
    const { error, stderr, status } = spawnSync(shell, ['--no-execute'], {
      input: script(shell),
      encoding: 'utf8',
    })
    if (error !== undefined) return
    expect(stderr).toBe('')
    expect(status).toBe(0)
  })
})
