// Reads patterns with their texts from standard input, and prints which texts match.
import { json } from "node:stream/consumers";

/**
 * Tries the start of each character in turn, since V8's own search also starts within a surrogate pair.
 * @param {RegExp} sticky
 * @param {string} text
 * @returns {boolean}
 */
function matches(sticky, text) {
  let start = 0;
  for (const character of [...text, ""]) {
    sticky.lastIndex = start;
    if (sticky.test(text)) {
      return true;
    }
    start += character.length;
  }
  return false;
}

const cases = /** @type {{Source: string, Texts: string[]}[]} */ (await json(process.stdin));
const results = cases.map(({ Source, Texts }) => {
  const sticky = new RegExp(Source, "uy");
  return Texts.map((text) => matches(sticky, text));
});
console.log(JSON.stringify(results));
