import { sleep } from '../../support/runtime/wait.ts'
import { ABUSES } from './dos-attacks.ts'
import { SOCKET_ABUSES } from './socket-abuses.ts'

/** Repeats one abuse against a broker until stdin closes. */
const [name, port, httpUrl] = process.argv.slice(2)
const abuse = [...ABUSES, ...SOCKET_ABUSES].find((one) => one.name === name)
if (abuse === undefined) throw new Error(`unknown abuse: ${name}`)
let isStopped = false
let rounds = 0
process.stdin.resume().on('end', () => {
  isStopped = true
})
const round = await abuse.prepare(Number(port), httpUrl!)
console.log(JSON.stringify({ ready: true }))
while (!isStopped) {
  await round()
  rounds++
  await sleep(abuse.pauseMs ?? 0)
}
process.stdout.write(`${JSON.stringify({ rounds })}\n`, () => process.exit(0))
