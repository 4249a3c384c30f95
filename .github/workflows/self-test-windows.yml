# `lockkeeper self-test` on real Windows, with SQL Server and IIS.
# This workflow has never run: see docs/how-to/self-test.md. Whoever starts it accepts the licence of SQL Server Developer.
name: Self-test on Windows

on:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # As the MSI's program is built: on Linux, with MinGW.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install the compilers
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends gcc-mingw-w64-x86-64-posix
          rustup toolchain install 1.100 --profile minimal
          rustup default 1.100
      - name: Build lockkeeper.exe
        run: |
          program=$(deploy/windows/build --profile release)
          cp "$program" .
      - uses: actions/upload-artifact@v4
        with:
          name: program
          path: lockkeeper.exe
          if-no-files-found: error

  self-test:
    needs: build
    runs-on: windows-2022
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        sqlserver: [2019, 2022]
    defaults:
      run:
        shell: powershell
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: program

      - name: Install IIS
        run: |
          Install-WindowsFeature Web-Server
          Set-Service W3SVC -StartupType Manual
          Start-Service W3SVC

      # Installs the default instance in mixed mode. It runs as the system, which may read the certificate's key.
      - uses: ankane/setup-sqlserver@v1
        with:
          accept-eula: true
          sqlserver-version: ${{ matrix.sqlserver }}

      - name: Enable TCP/IP and TLS
        run: |
          $certificate = New-SelfSignedCertificate -DnsName $env:COMPUTERNAME, localhost -CertStoreLocation Cert:\LocalMachine\My `
            -KeySpec KeyExchange -Provider 'Microsoft RSA SChannel Cryptographic Provider' -HashAlgorithm SHA256 -KeyLength 2048
          $base64 = [Convert]::ToBase64String($certificate.RawData, 'InsertLineBreaks')
          Set-Content ca.pem '-----BEGIN CERTIFICATE-----', $base64, '-----END CERTIFICATE-----' -Encoding ascii
          $servers = 'HKLM:\SOFTWARE\Microsoft\Microsoft SQL Server'
          $instance = (Get-ItemProperty "$servers\Instance Names\SQL").MSSQLSERVER
          $network = "$servers\$instance\MSSQLServer\SuperSocketNetLib"
          Set-ItemProperty $network Certificate $certificate.Thumbprint.ToLower()
          Set-ItemProperty "$network\Tcp" Enabled 1
          Restart-Service MSSQLSERVER -Force
          Start-Service SQLSERVERAGENT

      - name: Create Lockkeeper's login
        run: |
          $password = "Lk-$([guid]::NewGuid())"
          Set-Content password.txt $password -Encoding ascii
          $server = New-Object System.Data.SqlClient.SqlConnection 'Server=.;Integrated Security=true;Connect Timeout=120'
          $server.Open()
          $command = $server.CreateCommand()
          $command.CommandText = "create login lockkeeper with password = '$password'; alter server role sysadmin add member lockkeeper"
          $null = $command.ExecuteNonQuery()
          $server.Close()

      - name: Write the cluster file, with both backup methods
        run: |
          $tables = foreach ($method in 'dump', 'snapshot') {
            "[databases.$method]"
            "engine = 'sqlserver'"
            "instances = ['localhost:1433']"
            "name = 'application'"
            "admin = { user = 'lockkeeper', password = 'file:$PWD\password.txt' }"
            "tls = { ca = 'file:$PWD\ca.pem' }"
            "backup_method = '$method'"
            "accept_untested = 'the self-test'"
          }
          Set-Content cluster.toml $tables -Encoding ascii

      # Only exit code 0 passes: here nothing may be left untried.
      - name: Run the self-test
        run: |
          .\lockkeeper.exe self-test cluster.toml --jobs -o self-test.txt
          exit $LASTEXITCODE

      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: report-sqlserver-${{ matrix.sqlserver }}
          path: self-test.txt
