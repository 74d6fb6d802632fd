// ESLint's recommended rules, for a script that runs in a browser.
module.exports = [
  require("@eslint/js").configs.recommended,
  { languageOptions: { globals: require("globals").browser } },
];
