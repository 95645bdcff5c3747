import { InvalidArgumentError, Option } from 'commander'

/** Creates the `--acks` option of `produce` and `bench`. */
export function acksOption(): Option {
  const description = 'acknowledgments to wait for: a majority of the replicas, the leader only, or none'
  return new Option('--acks <all|1|0>', description).argParser(parseAcks).default(-1, 'all')
}

function parseAcks(text: string): -1 | 0 | 1 {
  if (text === 'all' || text === '-1') return -1
  if (text === '0') return 0
  if (text === '1') return 1
  throw new InvalidArgumentError('expected all, 1 or 0.')
}
