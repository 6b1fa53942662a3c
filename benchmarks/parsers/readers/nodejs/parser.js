'use strict';
// Returns one amount of a block, and ignores the rest.

exports.handler = (block) => block.transactions[0].value;
