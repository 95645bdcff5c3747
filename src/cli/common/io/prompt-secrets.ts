import { createInterface } from 'node:readline'
import { Writable } from 'node:stream'

/**
 * Reads one line from the terminal for each prompt, without echoing the input. Ctrl-C terminates the process.
 */
export function promptSecrets(prompts: readonly string[]): Promise<string[]> {
  const mutedOutput = new Writable({ write: (_chunk, _encoding, done) => done() })
  const lines = createInterface({ input: process.stdin, output: mutedOutput, terminal: true, historySize: 0 })
  const inputs: string[] = []
  process.stderr.write(prompts[0]!)
  return new Promise((resolve) => {
    lines.on('line', (line) => {
      if (inputs.length === prompts.length) return
      process.stderr.write(`\n${prompts[inputs.push(line)] ?? ''}`)
      if (inputs.length === prompts.length) lines.close()
    })
    lines.on('SIGINT', () => process.kill(process.pid, 'SIGINT'))
    lines.on('close', () => {
      if (inputs.length < prompts.length) process.stderr.write('\n')
      resolve(prompts.map((_, index) => inputs[index] ?? ''))
    })
  })
}
