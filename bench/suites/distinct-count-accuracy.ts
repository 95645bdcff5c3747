import { measureSketchErrors } from '../../test/support/checkers/hyperloglog-accuracy.ts'
import type { Row, Section } from '../report/result.ts'
import type { Plan } from './suite.ts'

const SKETCHES = 1_000
const ELEMENTS_MAX = 10_000_000
/** The estimate is nearly exact up to this cardinality. */
const NEAR_EXACT_MAX = 1_000

/** Measures the error of distinct count estimates. */
export function uniquesSection({ scale }: Plan): Section {
  const errors = measureSketchErrors(Math.ceil(SKETCHES * scale), ELEMENTS_MAX)
  return {
    title: 'Distinct counts',
    reference: null,
    rows: errors.flatMap(({ elements, spread, bias }): Row[] => {
      const what = `${elements.toLocaleString('en')} elements`
      const spreadMax = elements <= NEAR_EXACT_MAX ? 0.3 : 0.86
      return [
        {
          what: `${what}, error (RMSE)`,
          unit: '%',
          ours: [spread * 100],
          bars: [{ of: 'value', atMost: spreadMax }],
        },
        {
          what: `${what}, absolute bias`,
          unit: '%',
          ours: [Math.abs(bias) * 100],
          bars: [{ of: 'value', atMost: 0.1 }],
        },
      ]
    }),
    notes: [
      `${SKETCHES.toLocaleString('en')} sketches with different inputs. From 100,000 elements up, the sketch state is sampled from ` +
        'the distribution that adding each element would produce. A test compares the two methods.',
    ],
  }
}
